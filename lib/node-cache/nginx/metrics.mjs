const sources = ["local", "other", "stale", "failed", "overload"];

/** @param {string} source */
function countLookup(source) {
  ngx.shared.counters.incr(source, 1);
  if (source === "overload") ngx.shared.counters.set("last overload", Date.now());
}

/** @returns {string[]} nothing if the cache has never lacked CPU */
function formatOverloadAge() {
  const name = "consul_cache_overload_age_seconds";
  const time = ngx.shared.counters.get("last overload");
  if (time === undefined) return [];

  const help = "Time since a lookup got an old answer because the cache lacked CPU.";
  return [`# HELP ${name} ${help}`, `# TYPE ${name} gauge`, `${name} ${Math.round((Date.now() - time) / 1000)}`];
}

/** @param {NginxHTTPRequest} request */
function send(request) {
  const name = "consul_cache_lookups_total";
  const header = [`# HELP ${name} Lookups by the source of their answer.`, `# TYPE ${name} counter`];
  const samples = sources.map((source) => `${name}{source="${source}"} ${ngx.shared.counters.get(source) || 0}`);

  request.headersOut["Content-Type"] = "text/plain; version=0.0.4";
  request.return(200, `${header.concat(samples, formatOverloadAge()).join("\n")}\n`);
}

export default { countLookup, send };
