export const webhookFormats = ["dingtalk", "feishu", "wecom", "slack", "json"] as const;
export type WebhookFormat = (typeof webhookFormats)[number];

const formatsByHost: ReadonlyMap<string, WebhookFormat> = new Map([
  ["oapi.dingtalk.com", "dingtalk"],
  ["open.feishu.cn", "feishu"],
  ["open.larksuite.com", "feishu"],
  ["open.larkoffice.com", "feishu"],
  ["qyapi.weixin.qq.com", "wecom"],
  ["hooks.slack.com", "slack"],
]);

/** For other hosts, such as a private installation or a reverse proxy. */
const formatsByPath: readonly (readonly [RegExp, WebhookFormat])[] = [
  [/\/open-apis\/bot\/v2\/hook\//, "feishu"],
  [/\/cgi-bin\/webhook\/send$/, "wecom"],
];

/** Stands for a URL that is encrypted, or is a Pulumi output that has not resolved. */
export const unresolvedHost = "encrypted.example";

/** Returns the chat service that a URL belongs to, if any. */
export function findChatService(url: string): WebhookFormat | undefined {
  return formatsByHost.get(new URL(url).hostname.replace(/\.$/, ""));
}

export function getWebhookFormat(alerts: { webhookUrl: string; format?: WebhookFormat | undefined }): WebhookFormat {
  const { pathname } = new URL(alerts.webhookUrl);
  const formatOfPath = formatsByPath.find(([pattern]) => pattern.test(pathname))?.[1];
  return alerts.format ?? findChatService(alerts.webhookUrl) ?? formatOfPath ?? "json";
}
