import { Client, HoldfastError, type IncompleteBatch, type Prepared, type Receipt, Refused } from "./bank.js";

declare const process: { argv: string[] };
const show = (...values: unknown[]) => console.log(JSON.stringify(values));
const pause = () => new Promise((resume) => setTimeout(resume, 50));
const numbers = Array.from({ length: 1100 }, (_, index) => index + 1);
async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const client = new Client(process.argv[2]);
const incomplete = (requests: Prepared<unknown>[]) =>
  client.batch(requests).then(
    () => [],
    (error: IncompleteBatch) => error.results as (Receipt<number> | HoldfastError)[],
  );
const alice = client.account("alice");
const first = await alice.deposit({ cents: 500 }, { key: "once" });
const again = await alice.deposit({ cents: 500 }, { key: "once" });
show(!!first.replayed, again.replayed, again.reply);
await pause();
const then = new Date();
await pause();

const sent = await alice.transfer({ cents: 30, to: "bob" }, { waitSeconds: 30 });
const order = client.order("tea");
await order.place({ items: [{ sku: "tea", quantity: 1, cents: 3 }], expiresAfterMilliseconds: 600_000 });
const paid = await order.pay({ cents: 3 }, { waitSeconds: 0 });
show(!sent.unfinished, await client.account("bob").balance(), !paid.unfinished, paid.revision);
show(
  (await alice.state({ at: then })).state.balance,
  (await all(alice.events({ after: 1 }))).map((event) => event.type),
);

const mixed = await incomplete([
  alice.prepare.deposit({ cents: 500 }, { key: "once" }),
  alice.prepare.withdraw({ cents: 999 }),
  alice.prepare.deposit({ cents: 1 }, { ifRevision: 1 }),
  alice.prepare.deposit({ cents: 1 }, { ifRevision: 3 }),
]);
show(...mixed.map((each) => (each instanceof HoldfastError ? each.name : [each.reply, !!each.replayed])));
show(
  await client.batch(["alice", "bob", "nobody"].map((id) => client.account(id).prepare.balance())),
  await client.batch([]),
);

const many = await client.batch(numbers.map((cents) => client.account(`n${cents}`).prepare.deposit({ cents })));
show(`${many.map((each) => (each instanceof HoldfastError ? each : each.reply))}` === `${numbers}`);
await client.batch(numbers.map(() => client.account("long").prepare.deposit({ cents: 1 })));
show(`${(await all(client.account("long").events())).map((event) => event.revision)}` === `${numbers}`);
const large = await incomplete(
  [600_000, 600_000, 1 << 20].map((size) => alice.prepare.transfer({ cents: 1, to: "x".repeat(size) })),
);
show(...large.map((each) => each instanceof HoldfastError && each.status));

const totals = await client.account.aggregate({ sum: "balance", min: "balance", max: "balance", prefix: "n" });
show(totals.count, totals.sum, totals.min, totals.max);
const { groups } = await client.account.aggregate({ sum: "balance", groupBy: "substr(id, 1, 1)", prefix: "n" });
if (groups?.length !== 1 || groups[0].key !== "n" || groups[0].sum !== totals.sum) throw new Error("wrong groups");
show((await all(client.account.entities({ prefix: "n", orderBy: "balance desc", limit: 2 }))).map((each) => each.id));
show(
  ...(await Promise.all(
    [undefined, 1030, 0].map(async (limit) => (await all(client.account.entities({ prefix: "n", limit }))).length),
  )),
);
show((await all(client.account.select("balance", { where: "id = 'bob'" }))).map((each) => each.state));

const erased = await client.account("bob").erase({ key: "forget" });
if ((await client.account("bob").erase({ key: "forget" })).receipt.index !== erased.receipt.index) {
  throw new Error("erased twice");
}
show(erased.receipt.revision, await client.account("bob").balance());
const rounded = await client.account
  .aggregate({ sum: "revision * 0 + 9007199254740993", prefix: "alice" })
  .catch((error) => error);
if (rounded.code !== "inexact-integer") throw new Error("a sum was rounded");
for (const name of ["min", "max", "groupBy"]) {
  const found = await client.account
    .aggregate({ [name]: "9007199254740992 + revision", prefix: "alice" })
    .catch((error) => error);
  if (found.code !== "inexact-integer") throw new Error(`${name} was rounded`);
}

function expectEqual<Value>(found: Value, expected: Value): void {
  if (JSON.stringify(found) !== JSON.stringify(expected)) throw new Error(`unexpected: ${JSON.stringify(found)}`);
}
const [home, office] = [client.cart("home:@ann").prepare, client.cart("office:@ann").prepare];
const tea = { article: "tea", quantity: 2 };
await client.cart("office:@ann").add({ article: "ink", quantity: 1 });
for (const isRetry of [false, true]) {
  const [added, bought] = await client.atomic([home.add(tea), office.checkOut()], { key: "both" });
  expectEqual<[number, number, boolean]>([added.reply, bought.reply.ink, !!added.replayed], [2, 1, isRetry]);
  // @ts-expect-error: each reply has the type of its own command.
  expectEqual(added.reply.ink, undefined);
}
const refused = await client.atomic([home.add(tea), office.add(tea)]).catch((error) => error);
if (!(refused instanceof Refused)) throw new Error("a cart has changed after its checkout");
expectEqual([refused.details.id, refused.refusal], ["office:@ann", { checkedOut: {} }]);
const [content] = await client.atomic([home.content(), office.content()]);
expectEqual<Record<string, number>>(content, { tea: 2 });
