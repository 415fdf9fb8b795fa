import { isOnAcr, requiresLogin } from "../../../../lib/alicloud/acr";
import { formatCommand, formatDocsPath } from "../../../../lib/util/hints";
import type { PlainSettings } from "../../../../settings";
import { collectWarnings } from "../../../../settings/warnings/list";
import { fail, Finding, ok, warn } from "../../../report/finding";
import { listStrings } from "../setting-paths";
import type { PlannedStack } from "../target";

/** For each setting that the example stack files fill with an example, what that looks like. */
const examples: readonly (readonly [path: RegExp, value: RegExp])[] = [
  [/\.(vpcId|vswitchId|nodeSecurityGroupId)$/, /example/],
  [/^cluster\.ackClusterId$/, /^c((\d)\2+|(0123456789abcdef)+)$/],
  [/^downloadMirror$|^backups\.(replica\.)?bucket$/, /(^|\/\/)example-consul-/],
  [/^downloadSha256$/, /^(0123456789abcdef)+$/],
  [/^imageRegistry$/, /\/example$/],
  [/^agents\.(cache|controller)\.image$/, /\.aliyuncs\.com\/example\//],
  [/^backups\.rrsa\./, /[-/]c(\d)\1+$/],
  [/^servers\.ui\.ingress\.host$/, /\.example\.com$/],
];

/** Settings that hold a user's own data, in which anything can occur. */
const freeFormSettings = /^(secretKeys|contentsSecrets)\b|\.(extraConfig|tags|\w*[aA]nnotations)\b/;

export function checkSettings({ settings, findings, stack, hasExternalSettings }: PlannedStack): Finding[] {
  if (settings === undefined) return [...findings];

  // The disk-encryption check knows whether a server exists, so it reports unsupported zones itself.
  const warnings = collectWarnings(settings, settings.region, { stack, hasExternalSettings }).filter(
    (line) => !/^consul:servers\S*\.zone /.test(line),
  );
  return [...findings, ...warnings.map((warning) => warn(...splitWarning(warning))), ...checkRegistryLogin(settings)];
}

/** A warning is a statement, followed by its fix. */
export function splitWarning(warning: string): [message: string, fix: string] {
  const [, message = warning, fix = `See ${formatDocsPath("reference/settings.md")}`] =
    /^(.*?)\. (.*)$/.exec(warning) ?? [];
  return [message, `${fix.charAt(0).toUpperCase()}${fix.slice(1)}.`];
}

function checkRegistryLogin({
  cluster,
  imageRegistry,
  imagePullSecrets,
  registryCredentials,
}: PlainSettings): Finding[] {
  const hasLogin = registryCredentials !== undefined || imagePullSecrets.length > 0;
  if (!cluster || !isOnAcr(imageRegistry) || hasLogin) return [];

  const message = `consul:imageRegistry ${imageRegistry} has no login`;
  const login = `consul:registryCredentials: by default, ACK's credential helper does not serve these pods. See ${formatDocsPath("operations/mainland-china.md")}.`;

  // Not a failure, because the nodes may have a login of their own.
  if (requiresLogin(imageRegistry)) return [warn(`${message}, and allows no anonymous pulls`, `Set ${login}`)];
  return [warn(message, `Unless the repository is public, set ${login}`)];
}

/** The settings that still have an example value, or a `<placeholder>` from `adopt`, by path. */
export function findPlaceholders(settings: PlainSettings | undefined): Map<string, string> {
  const isPlaceholder = (path: string, value: string) =>
    /^<[^<>\n]+>$/.test(value) || examples.some(([paths, values]) => paths.test(path) && values.test(value));

  const strings = [...listStrings(settings)];
  return new Map(strings.filter(([path, value]) => !freeFormSettings.test(path) && isPlaceholder(path, value)));
}

export function checkPlaceholders(placeholders: ReadonlyMap<string, string>): Finding[] {
  if (placeholders.size === 0) return [ok("no example values")];

  const fix = `Replace it with your own value, or generate a stack file with \`${formatCommand("init")}\`.`;
  return [...placeholders].map(([path, value]) => fail(`consul:${path} is still the example ${value}`, fix));
}
