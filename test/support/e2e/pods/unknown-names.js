// unknown-names.js COUNT: resolves that many different unknown service names, and prints how many were NXDOMAIN.
"use strict";
const { resolve4 } = require("dns/promises");

const count = Number(process.argv[2]);
let next = 0;
let notFound = 0;

async function resolveNames() {
  while (next < count) {
    await resolve4(`unknown-${next++}.service.consul`).catch(({ code }) => {
      if (code === "ENOTFOUND") notFound++;
    });
  }
}

void Promise.all(Array.from({ length: 4 }, resolveNames)).then(() => console.log(notFound));
