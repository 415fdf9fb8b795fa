// A fake of Vault's transit engine, as the secrets provider of the tests' stacks. With a passphrase, every Pulumi command
// first derives its key with a million rounds of PBKDF2, which is two thirds of the CLI's CPU time. Either way, Pulumi
// encrypts the secrets itself: Vault only wraps the stack's data key, and this fake does so in name only.

import { once } from "events";
import { createServer, IncomingMessage } from "http";
import { AddressInfo } from "net";
import { json } from "stream/consumers";

const keyName = "tests";
const ciphertextPrefix = "vault:v1:";

/** Returns the command that creates a stack whose data key is in the fake Vault. */
export function formatStackInit(stack: string): string {
  return `pulumi stack init ${stack} --secrets-provider hashivault://${keyName}`;
}

async function respond(request: IncomingMessage): Promise<object | undefined> {
  const { plaintext = "", ciphertext = "" } = (await json(request)) as { plaintext?: string; ciphertext?: string };

  switch (request.url) {
    case `/v1/transit/encrypt/${keyName}`:
      return { ciphertext: ciphertextPrefix + plaintext };
    case `/v1/transit/decrypt/${keyName}`:
      return { plaintext: ciphertext.slice(ciphertextPrefix.length) };
    default:
      return undefined;
  }
}

/** Serves on a free loopback port. @returns the environment variables that lead Pulumi to it */
export async function startFakeVault(): Promise<Record<string, string>> {
  const server = createServer((request, response) => {
    respond(request).then(
      (data) => response.writeHead(data === undefined ? 404 : 200).end(JSON.stringify({ data })),
      () => response.writeHead(400).end(),
    );
  });
  // Node would close an idle connection after 5 s, and Pulumi does not retry a request that meets that.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;
  return { VAULT_SERVER_URL: `http://127.0.0.1:${port}`, VAULT_SERVER_TOKEN: "fake" };
}
