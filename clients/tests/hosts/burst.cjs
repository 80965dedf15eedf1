// Makes so many calls at once, and opens a file after each.

const { readFileSync } = require("node:fs");
const { Client } = require("holdfast");

const counter = new Client(process.env.HOLDFAST_URLS).counter("burst.cjs");
for (let call = 0; call < Number(process.argv[2]); call++) counter.add({ by: 1 }).then(() => readFileSync(__filename));
