import { Client } from "./bank.js";

declare const process: { argv: string[] };
for await (const change of new Client(process.argv[2]).account.follow({ types: ["deposited"] })) {
  console.log(change.id, change.revision, change.position ? "True" : "False");
  if (change.id === "last") break;
}
