import { Client, HoldfastError, type IncompleteBatch, OutcomeUnknown, type Receipt } from "./bank.js";

declare const process: { argv: string[] };
const client = (names: string[], timeoutMilliseconds?: number) =>
  new Client(
    names.map((name) => `${process.argv[2]}/${name}`),
    { timeoutMilliseconds },
  );
const spread = client(["a", "b", "c", "down"]);
for (let call = 0; call < 60; call++) await spread.account("alice").balance();

async function send(client: Client, ...ids: string[]) {
  const requests = ids.map((id) => client.account(id).prepare.deposit({ cents: 1 }));
  const results = await client
    .batch(requests)
    .catch((error: IncompleteBatch) => error.results as (Receipt<number> | HoldfastError)[]);
  if (results.some((each, place) => each instanceof OutcomeUnknown && each.key !== requests[place].key)) {
    throw new Error("another key");
  }
  console.log(
    results
      .slice(-4)
      .map((each) => (each instanceof HoldfastError ? each.name : `${each.reply}${each.replayed ? "r" : ""}`))
      .join(" "),
  );
}

await send(client(["retried"]), "well", "busy-1", "lost-2", "well");
await send(client(["stuck"], 500), "busy-Infinity", "lost-Infinity");
await send(client(["down"], 200), ...Array(1002).fill("x"));
