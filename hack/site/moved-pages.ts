/** The pages of earlier releases, which bookmarks and error messages still name, and where they are in docs/ now. */
export const movedPages: Readonly<Record<string, string>> = {
  adopt: "operations/adopt.md",
  applications: "operations/applications.md",
  availability: "reference/availability.md",
  change: "operations/change-settings.md",
  "coming-from": "operations/migration.md",
  contents: "operations/contents.md",
  design: "contributing/design.md",
  development: "contributing/development.md",
  dns: "operations/dns.md",
  doctor: "operations/doctor.md",
  exec: "operations/exec.md",
  "existing-servers": "operations/existing-servers.md",
  "facts/cloud": "contributing/assumptions/cloud.md",
  "facts/consul": "contributing/assumptions/consul.md",
  "facts/kubernetes": "contributing/assumptions/kubernetes.md",
  "facts/pipelines": "contributing/assumptions/pipelines.md",
  "facts/pulumi": "contributing/assumptions/pulumi.md",
  faults: "contributing/fault-matrix.md",
  figures: "reference/measurements.md",
  "first-deployment": "tutorials/first-deployment.md",
  glossary: "reference/glossary.md",
  "how-it-works": "reference/architecture.md",
  "in-cluster": "operations/kubernetes-servers.md",
  init: "operations/init.md",
  library: "operations/library.md",
  logs: "operations/logs.md",
  machines: "operations/vm-agents.md",
  mainland: "operations/mainland-china.md",
  migration: "operations/migration.md",
  monitoring: "operations/monitoring.md",
  "moving-up": "operations/kubernetes-servers.md",
  "not-covered": "reference/limits.md",
  operations: "operations/change-settings.md",
  origins: "reference/test-coverage.md",
  outputs: "reference/outputs.md",
  repair: "runbooks/README.md",
  restore: "operations/snapshots.md",
  rotate: "operations/rotate.md",
  security: "reference/security.md",
  servers: "operations/servers.md",
  settings: "reference/settings.md",
  "shared-cluster": "operations/shared-cluster.md",
  tried: "reference/test-coverage.md",
  troubleshooting: "runbooks/troubleshooting.md",
  "two-stacks": "operations/two-stacks.md",
  upgrade: "operations/upgrade.md",
  verify: "operations/verify.md",
};

/** Returns a page that forwards to `url`. Static hosts cannot redirect. */
export function formatRedirect(url: string): string {
  return `<!doctype html>
<meta charset="utf-8" />
<title>Moved</title>
<script>location.replace(${JSON.stringify(url)} + location.hash)</script>
<a href="${url}">${url}</a>
`;
}
