import { Client, type ClusterOptions, type HoldfastError, NotCommitted, OutcomeUnknown } from "./bank.js";

declare const process: { argv: string[] };
// As in a page over plain HTTP.
Object.defineProperty(crypto, "randomUUID", { value: undefined });
const account = (way: string, options: ClusterOptions = {}) =>
  new Client(`${process.argv[2]}/${way}`, options).account("a/b ü");
console.log((await account("unsteady").deposit({ cents: 500 })).reply);
await account("busy", { timeoutMilliseconds: 500 })
  .deposit({ cents: 1 })
  .catch((error) => {
    if (error instanceof NotCommitted) console.log(error.code);
  });
for (const way of ["late", "mesh", "wall"]) {
  await account(way, { timeoutMilliseconds: 500 })
    .deposit({ cents: 20 })
    .catch(async (error) => {
      if (!(error instanceof OutcomeUnknown)) throw error;
      const receipt = await account("well").deposit({ cents: 20 }, { key: error.key });
      console.log(receipt.reply, receipt.revision);
    });
}
await account("guarded")
  .close()
  .catch((error: HoldfastError) => console.log(error.status));
await account("guarded", { token: "secret" })
  .deposit({ cents: 5 }, { ifRevision: 1 })
  .catch((error: HoldfastError) => console.log(error.status));
