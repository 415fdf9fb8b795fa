/** Where to run a command that needs the management token. Server pods already have the variable set. */
export const inServerShell =
  "on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`)";

/** For commands on servers that this stack does not manage, where the location of the token is unknown. */
export const withOwnToken = "with your management token in CONSUL_HTTP_TOKEN if ACLs are enabled";
