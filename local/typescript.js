// Earlier releases named this file in the `nodeargs` of Pulumi.yaml. It remains for projects that still do.
"use strict";

require("../lib/typescript-loader");
