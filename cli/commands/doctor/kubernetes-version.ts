import { findInjectionApiProblem } from "../../../lib/apps/injection";
import { parseMinorVersion } from "../../../lib/kubernetes/version";
import { formatDocsPath } from "../../../lib/util/hints";
import { fail, Finding, ok, unknown, warn } from "../../report/finding";
import { KubernetesContext } from "./kubernetes-context";

/** The first minor version of Kubernetes 1 that enables the `sleep` action of lifecycle hooks by default. */
const minMinorVersion = 30;

/** The controller itself runs on older versions. Its applications use the `preStop` sleep in the `apps` output. */
export async function checkPreStopSleep({ api, settings: { agents } }: KubernetesContext): Promise<Finding[]> {
  if (agents?.platform !== "kubernetes" || !agents.controller.enabled) return [];

  const { gitVersion = "" } = JSON.parse((await api("GET", "/version")).body) as { gitVersion?: string };
  const minor = parseMinorVersion(gitVersion);
  const fix =
    `Upgrade the cluster to 1.${minMinorVersion} or later. Until then, give the applications a preStop hook that runs ` +
    `\`sleep\` instead (${formatDocsPath("operations/applications.md")})`;

  if (minor === undefined) return [unknown(`cannot parse the Kubernetes version "${gitVersion}"`, fix)];
  if (minor >= minMinorVersion) return [ok(`Kubernetes 1.${minor} has the preStop sleep`)];
  return [
    warn(`Kubernetes 1.${minor} lacks the preStop sleep, which the \`controller\` field of the apps output uses`, fix),
  ];
}

/** Also applies before the first application is listed, when the stack has no policy yet. */
export async function checkInjectionApi({ api, settings: { agents } }: KubernetesContext): Promise<Finding[]> {
  if (agents?.platform !== "kubernetes" || !agents.injection.enabled) return [];

  const { apiVersion } = agents.injection;
  const problem = await findInjectionApiProblem(api, apiVersion);
  if (problem === undefined) return [ok(`the cluster serves MutatingAdmissionPolicy ${apiVersion}`)];

  const [message = problem, ...fix] = problem.split(". ");
  return [fail(message, fix.join(". "))];
}
