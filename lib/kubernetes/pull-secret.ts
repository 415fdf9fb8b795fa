export interface RegistryLogin {
  readonly server: string;
  readonly username: string;
  readonly password: string;
}

/** The name under which the kubelet looks up credentials for Docker Hub. */
const dockerHub = "https://index.docker.io/v1/";
const dockerHubHosts = ["docker.io", "index.docker.io", "registry-1.docker.io"];

/** Returns the host of an image's registry. As in Docker, a first component without a dot or a port is a namespace. */
export function getRegistryHost(image: string): string {
  const [first = "", ...rest] = image.split("/");
  const isHost = rest.length > 0 && (/[.:]/.test(first) || first === "localhost");
  return isHost ? first : "docker.io";
}

export function isOnDockerHub(image: string): boolean {
  return dockerHubHosts.includes(getRegistryHost(image));
}

/** Renders the contents of a kubernetes.io/dockerconfigjson Secret. */
export function renderDockerConfig({ server, username, password }: RegistryLogin): string {
  const auth = Buffer.from(`${username}:${password}`).toString("base64");
  return JSON.stringify({ auths: { [dockerHubHosts.includes(server) ? dockerHub : server]: { auth } } });
}
