import { doesNotThrow, equal, throws } from "assert/strict";
import fc from "fast-check";
import { findProxy } from "../../../../lib/util/proxy";

const HTTPS_PROXY = "http://proxy:3128/";

describe("findProxy", () => {
  // The results are those of http.ProxyFromEnvironment in Go 1.26.
  for (const [NO_PROXY, host, route] of [
    ["", "ecs.aliyuncs.com", "proxy"],
    ["", "localhost:6443", "direct"],
    ["", "127.22.0.11", "direct"],
    ["", "[::1]:6443", "direct"],
    ["*", "10.0.0.1", "direct"],
    ["a.example, *", "ecs.aliyuncs.com", "direct"],
    ["aliyuncs.com", "aliyuncs.com", "direct"],
    ["ALIYUNCS.com", "b.oss-cn-hangzhou.aliyuncs.com", "direct"],
    ["aliyuncs.com", "notaliyuncs.com", "proxy"],
    [".aliyuncs.com", "ecs.aliyuncs.com", "direct"],
    [".aliyuncs.com", "aliyuncs.com", "proxy"],
    ["*.aliyuncs.com", "ecs.aliyuncs.com", "direct"],
    ["aliyuncs.com:443", "ecs.aliyuncs.com", "direct"],
    ["aliyuncs.com:80", "ecs.aliyuncs.com", "proxy"],
    [",:443,", "ecs.aliyuncs.com", "proxy"],
    ["10.0.0.0/8", "10.18.1.5:6443", "direct"],
    ["10.1.2.3/8", "10.0.0.1", "direct"],
    ["10.0.0.0/8", "11.0.0.1", "proxy"],
    ["10.0.0.0/33", "10.0.0.0", "proxy"],
    ["10.0.0.1:6443", "10.0.0.1:6443", "direct"],
    ["10.0.0.1:6443", "10.0.0.1", "proxy"],
    ["0.0.1", "10.0.0.1", "proxy"],
    ["fd00::/8", "[fd00::1]", "direct"],
    ["[fd00::1]:443", "[fd00::1]", "direct"],
    ["fd00::2", "[fd00::1]", "proxy"],
  ] as const) {
    it(`chooses ${route} for ${host} with NO_PROXY="${NO_PROXY}"`, () => {
      equal(findProxy(`https://${host}/`, { HTTPS_PROXY, NO_PROXY }) ? "proxy" : "direct", route);
    });
  }

  const find = (env: Record<string, string>) => findProxy("https://ecs.aliyuncs.com/", env)?.href;

  it("takes a proxy without a scheme as HTTP", () => {
    equal(find({ HTTPS_PROXY: "proxy:3128" }), HTTPS_PROXY);
  });

  it("falls back to ALL_PROXY and to npm's settings, but not to HTTP_PROXY", () => {
    equal(find({ https_proxy: "", HTTPS_PROXY, ALL_PROXY: "other", npm_config_proxy: "other" }), HTTPS_PROXY);
    equal(find({ ALL_PROXY: HTTPS_PROXY }), HTTPS_PROXY);
    equal(find({ npm_config_https_proxy: HTTPS_PROXY }), HTTPS_PROXY);
    equal(find({ HTTP_PROXY: HTTPS_PROXY }), undefined);
  });

  it("rejects an invalid URL without quoting it", () => {
    throws(() => find({ HTTPS_PROXY: "http://ci:secret@" }), /^Error: HTTPS_PROXY must be a URL such as \S+3128$/);
  });

  it("accepts any NO_PROXY", async () => {
    const pieces = fc.constantFrom("10.0.0.1", "fd00::", "/", "8", "999", ":", "[", "]", "%", "*", ".", ",", "a");
    const hosts = fc.constantFrom("10.0.0.1", "[fd00::1]", "a");

    const property = fc.property(fc.array(pieces), hosts, (parts, host) => {
      doesNotThrow(() => findProxy(`https://${host}`, { HTTPS_PROXY, NO_PROXY: parts.join("") }));
    });
    await fc.assert(property, { seed: 1, numRuns: 1000 });
  });
});
