// Plain JavaScript, because Sucrase and tsc turn import() into require(). The client is an ES module, which require()
// cannot load in Node 21, or in Node 22 before 22.12.
"use strict";

module.exports = () => import("@kubernetes/client-node");
