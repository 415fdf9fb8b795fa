import { once } from "events";
import { readFile } from "fs/promises";
import { createServer, Server } from "http";
import { AddressInfo } from "net";
import { extname, join, normalize } from "path";

const contentTypes: Readonly<Record<string, string>> = {
  ".css": "text/css",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".json": "application/json",
  ".png": "image/png",
  ".svg": "image/svg+xml",
};

const notFoundPage = "/404.html";

/**
 * Serves a built site on the loopback address, with the same routing as a static hosting service.
 * @param base the site's URL path, with a leading and a trailing slash
 * @param port 0 for any free port
 */
export async function serve(directory: string, base: string, port: number): Promise<{ url: string; server: Server }> {
  const server = createServer((request, response) => {
    async function sendFile(status: number, file: string): Promise<void> {
      const content = await readFile(join(directory, file));
      const contentType = contentTypes[extname(file)] ?? "application/octet-stream";
      response.writeHead(status, { "content-type": contentType }).end(content);
    }

    const file = resolveFile(request.url ?? "/", base);
    sendFile(file === notFoundPage ? 404 : 200, file)
      .catch(() => sendFile(404, notFoundPage))
      .catch(() => response.writeHead(404).end());
  });

  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${base}`, server };
}

function resolveFile(requestUrl: string, base: string): string {
  const path = decodeURIComponent(new URL(requestUrl, "http://localhost").pathname);
  if (!path.startsWith(base)) return notFoundPage;

  const file = normalize(`/${path.slice(base.length)}`);
  return file.endsWith("/") ? `${file}index.html` : file;
}
