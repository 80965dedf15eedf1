// Performs the calls of `drivers.py` with the npm package.

import {
  Client,
  type CounterAdd,
  HoldfastError,
  IncompleteBatch,
  isRefused,
  type LedgerEstimate,
  type LedgerReservation,
  NO_KEY,
  OutcomeUnknown,
  type Prepared,
  type Receipt,
  Refused,
} from "holdfast";

declare const process: { argv: [string, string, "fetch" | "node:http"]; stdin: AsyncIterable<Uint8Array> };

/** A call has only the members that it needs. */
interface Call {
  call: string;
  urls: string;
  id: string;
  body: CounterAdd;
  options?: object;
  commands: Call[];
  estimates: Record<string, LedgerEstimate>;
  prefix: string;
  callers: number;
  count: number;
}

let client: Client;
let hold: LedgerReservation;
let prepared: Array<Prepared<Receipt<number>>> = [];
let errorKey = "";
let callers: Array<Promise<void>> = [];
let isCounting = false;
let counted: unknown[] = [];

/** It is only compiled, which checks the types of the counter's short calls. */
export async function shortCalls(): Promise<number> {
  const counter = client.counter("a");
  await counter.increment();
  await counter.add(5, { max: 100, key: "k" });
  await client.atomic([counter.prepare.increment(5), counter.prepare.add(5, { max: 100 }), counter.prepare.set(0)]);
  // @ts-expect-error A limit beside a body would be ignored.
  await counter.add({ by: 5 }, { max: 100 });
  await counter.increment(5, { max: 100 });
  // @ts-expect-error `set` has no limits.
  await counter.set(5, { max: 100 });
  return (await counter.set(0)).reply + (await counter.get());
}

function revive(_name: string, value: { $?: string } | null): unknown {
  const values: Record<string, unknown> = { NaN, Infinity, NO_KEY, set: new Set([1]), "error key": errorKey };
  return value?.$ ? values[value.$] : value;
}

/** Translates from Python's names and units. */
function optionsOf({ options = {} }: Call): object {
  const entries = Object.entries(options).map(([name, value]) => {
    if (name === "timeout") return ["timeoutMilliseconds", value * 1_000];
    return [name === "wait" ? "waitSeconds" : name.replace(/_(.)/g, (_, letter) => letter.toUpperCase()), value];
  });
  return Object.fromEntries(entries);
}

function describeError(thrown: HoldfastError): string {
  // Every error goes the way to a worker.
  const error = HoldfastError.from(structuredClone({ ...thrown }));
  if (error.message !== thrown.message || isRefused(error, "counter", "increment")) {
    throw new Error("it is another error");
  }
  if (error instanceof OutcomeUnknown) errorKey = error.key;
  if (
    !isRefused(error, "counter", "add") &&
    !isRefused(error, "ledger", "settle") &&
    !isRefused(error, "ledger", "reserve")
  )
    return `${error.name} ${error.status} ${error.code}`;
  // @ts-expect-error: the refusal has a type.
  error.refusal.balanse;
  const balance: number = error.refusal.balance;
  return `${error.name} ${error.status} ${balance}`;
}

function describe(result: Receipt<number> | HoldfastError): unknown {
  if (result instanceof HoldfastError) return describeError(result);
  return result.replayed ? `replayed ${result.reply}` : result.reply;
}

async function members<Item>(items: AsyncIterable<Item>, name: keyof Item, count?: number): Promise<unknown[]> {
  const found = [];
  for await (const item of items) if (found.push(item[name]) === count) break;
  return found;
}

async function count(prefix: string): Promise<void> {
  while (isCounting) {
    const began = Date.now();
    const result = await outcome({ call: "add", id: `${prefix}${counted.length % 20}`, body: { by: 1 } } as Call);
    counted.push([Date.now() / 1_000, (Date.now() - began) / 1_000, result]);
  }
}

async function perform(call: Call): Promise<unknown> {
  const options = optionsOf(call);
  switch (call.call) {
    case "client":
      // An earlier case may have left a settlement to its mock.
      Object(client)._caller?.resender.steps.clear();
      client = new Client(call.urls, { ...options, transport: process.argv[2] });
      return null;
    case "add":
      return describe(await client.counter(call.id).add(call.body, options));
    case "balance":
      return client.counter(call.id).balance({}, options);
    case "state":
      return (await client.counter(call.id).state(options)).state.balance;
    case "history":
      return members(client.counter(call.id).events(options), "revision");
    case "erase":
      return (await client.counter(call.id).erase(options)).receipt.revision;
    case "aggregate": {
      const totals = await client.counter.aggregate(options);
      return totals.sum ?? totals.count;
    }
    case "entities":
      return members(client.counter.entities(options), "id");
    case "events":
      return members(client.counter.events(options), "id");
    case "follow":
      return members(client.counter.follow(options), "id", 2);
    case "batch": {
      if (call.commands.length > 0) {
        prepared = call.commands.map((each) => client.counter(each.id).prepare.add(each.body, optionsOf(each)));
      }
      const ended = await client.batch(prepared).catch((error: unknown) => error);
      const results = (ended instanceof IncompleteBatch ? ended.results : ended) as Array<
        Receipt<number> | HoldfastError
      >;
      const isComplete = results.every((each) => each instanceof Refused || !(each instanceof HoldfastError));
      if (isComplete === ended instanceof IncompleteBatch)
        throw new Error("it throws if and only if a request has failed");
      return results.map(describe);
    }
    case "transfer":
      return (await client.ledger(call.id).add(call.body, options)).reply.balance;
    case "close":
      await client.close();
      return null;
    case "atomic": {
      const requests = call.commands.map((each) => {
        const { prepare } = client.counter(each.id);
        return each.call === "add" ? prepare.add(each.body, optionsOf(each)) : prepare.balance();
      });
      return (await client.atomic(requests, options)).map((each) => (typeof each === "number" ? each : describe(each)));
    }
    case "together":
      return Promise.all(call.commands.map(outcome));
    case "reserve":
      hold = await client.openReservation(call.estimates, options);
      for (const each of call.commands) await perform(each);
      return null;
    case "block": {
      const work = async (opened: LedgerReservation) => {
        hold = opened;
        for (const each of call.commands) await perform(each);
      };
      await client.reserve(call.estimates, work, options);
      return hold.state;
    }
    case "fail":
      throw new RangeError("the work has failed");
    case "receipt":
      return hold.receipt?.reply.balance ?? null;
    case "standing": {
      const { remaining = null, expiresIn } = hold.get(Object(options).id);
      return [remaining, expiresIn !== undefined];
    }
    case "settle":
    case "release":
      await hold[call.call]();
      return null;
    case "assign":
      Object.assign(hold, options);
      return null;
    case "append":
      hold.also.push({ id: "other", by: 1 });
      return null;
    case "count":
      (hold.cost as { a: number }).a += 1;
      return null;
    case "status":
      return hold.state;
    case "start":
      isCounting = true;
      counted = [];
      callers = Array.from({ length: call.callers }, () => count(call.prefix));
      return null;
    case "answered":
      for (const wanted = counted.length + call.count; counted.length < wanted; ) {
        await new Promise((resume) => setTimeout(resume, 20));
      }
      return null;
    case "stop":
      isCounting = false;
      await Promise.all(callers);
      return counted;
  }
  throw new Error(`there is no call ${call.call}`);
}

/** Only the compiler checks this: each result has the type of its own command. */
export async function typedResults(): Promise<[number, boolean]> {
  const { prepare } = client.ledger("a");
  const [reserved, settled] = await client.atomic([
    prepare.reserve({ hold: "h", by: 1 }),
    prepare.settle({ hold: "h", by: 1 }),
  ]);
  // @ts-expect-error: only a reservation's reply has this field.
  settled.reply.until;
  return [reserved.reply.until, settled.reply.late];
}

async function outcome(call: Call): Promise<unknown> {
  try {
    return await perform(call);
  } catch (error) {
    if (error instanceof HoldfastError) return describeError(error);
    if (error instanceof RangeError || error instanceof TypeError) return "invalid";
    throw error;
  }
}

// The lines are ASCII.
let rest = "";
for await (const chunk of process.stdin) {
  const lines = (rest + new TextDecoder().decode(chunk)).split("\n");
  rest = lines.pop() ?? "";
  for (const line of lines) console.log(JSON.stringify(await outcome(JSON.parse(line, revive))));
}
