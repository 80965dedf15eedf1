// Durable entities over HTTP, for browsers and Node.js 20 and newer; nothing to install: tsc --strict --target es2022 --module es2022
//
// A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once. It ends in one of four ways:
// with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or OutcomeUnknown (it may have happened: send it again under the error's
// key). Integers beyond 2^53 are rounded, as JavaScript has them.

/** The `error` of an answer. */
export interface ErrorDetails {
  code?: string;
  message?: string;
  requestID?: string;
  refusal?: unknown;
  oldestPosition?: string;
}

/** Any error. `status` is the HTTP status, or 0 if no node answered. */
export class HoldfastError extends Error {
  readonly code: string;
  constructor(readonly status: number, readonly details: ErrorDetails) {
    super(details.message ?? `HTTP status ${status}`);
    this.name = new.target.name;
    this.code = details.code ?? "unavailable";
  }
}

/** The entity refused the command, for the reason in `refusal`. Nothing happened. */
export class Refused extends HoldfastError {
  get refusal(): unknown {
    return this.details.refusal;
  }
}

/** Nothing happened, and nothing will: no node could execute the command in time. */
export class NotCommitted extends HoldfastError {}

/** The command may have taken effect, or may do so later. Send it again under `key` to find out. */
export class OutcomeUnknown extends HoldfastError {
  constructor(status: number, details: ErrorDetails, readonly key: string) {
    super(status, details);
  }
}

/** Proof that a command took effect: it is on the disks of a majority. */
export interface Receipt<Reply> {
  reply: Reply;
  shard: string;
  index: number;
  term: number;
  revision: number;
  /** True if the key was used before, perhaps by a retry within this call: this is the first answer, and nothing happened again. */
  replayed?: boolean;
  /** After `waitSeconds`: why the command's messages and effects have not ended yet. */
  unfinished?: string;
}

/** A command or query for a batch. A command has its key already, so it takes effect once, however often it is sent. */
export interface Prepared<Result> {
  readonly key?: string;
  readonly _text: string;
  readonly _result: (answer: any, isReplayed: boolean) => Result;
}

/** An entity's state after `revision` events. */
export interface Snapshot<State> {
  state: State;
  revision: number;
}

/** An entity in a list. The state is null if the node's program cannot read it. */
export interface Listed<State> {
  id: string;
  revision: number;
  state: State | null;
  quarantined?: boolean;
}

/** An event in a kind's feed. The last one of each batch has a position: store it when everything up to there is processed, and continue `after` it. */
export interface Change<Type, Data> {
  id: string;
  revision: number;
  type: Type;
  data: Data;
  shard: string;
  index: number;
  recordedAt: string;
  requestID?: string;
  position?: string;
}

/** An event of one entity. */
export type Recorded<Event> = Event extends unknown ? Omit<Event, "id" | "shard" | "position"> : never;

/** The number of entities, and the values that were asked for. Without entities, `min` and `max` are null. */
export interface Aggregated {
  count: number;
  sum?: number;
  min?: number | string | null;
  max?: number | string | null;
}

/** The entity is no longer served. `clean` has the nodes that have overwritten it, and `pending` the others. */
export interface Erased {
  receipt: { shard: string; index: number; term: number; revision: number };
  clean: number[];
  pending: Array<{ node: number; reason: string }>;
}

export interface ClusterOptions {
  token?: string;
  /** The time-out for a call with all its attempts; 30,000 by default. */
  timeoutMilliseconds?: number;
}

export interface SendOptions {
  /** The Idempotency-Key; by default generated for each call. */
  key?: string;
  /** Only execute the command if the entity has this revision. */
  ifRevision?: number;
  /** Wait up to so many seconds, at most 60, for the end of the command's messages and effects. */
  waitSeconds?: number;
}

/** The commands of a batch do not wait. */
type _PrepareOptions = SendOptions & { waitSeconds?: undefined };

type _ListOptions = _Filters & {
  /** As "balance desc"; needs a limit of at most 1,024. */
  orderBy?: string;
  limit?: number;
};

export interface AskOptions {
  /** Ask one replica, which may be a moment behind. */
  isLocal?: boolean;
}

export interface FeedOptions {
  /** A position; by default the feed begins with the oldest event. */
  after?: string;
  types?: string[];
}

// A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
const answerMilliseconds = 12_000;
const silenceMilliseconds = 45_000;
// What a node takes in one request.
const batchCountMax = 1_000;
const batchBytesMax = 1 << 20;

const pause = (milliseconds: number) => new Promise<void>((resume) => setTimeout(resume, milliseconds));

/** How one attempt failed. Only errors from a node have a code; an answer from a proxy does not say what happened. */
class _Failure {
  readonly isTemporary: boolean;
  readonly mayHaveHappened: boolean;

  constructor(readonly status: number, readonly details: ErrorDetails, isSent = true, readonly retryAfter = NaN) {
    this.isTemporary = [0, 502, 503, 504].includes(status);
    this.mayHaveHappened = isSent && (details.code === undefined || details.code === "outcome-unknown");
  }

  /** What the caller gets if this is the last attempt. `mayHaveHappened`: by this attempt or an earlier one. */
  error(key: string | undefined, mayHaveHappened: boolean): HoldfastError {
    if (this.details.code === "refused") return new Refused(this.status, this.details);
    // Only a refusal or a wrong revision is an answer to the key. Other errors say nothing about earlier attempts.
    if (key && mayHaveHappened && this.details.code !== "revision-mismatch") return new OutcomeUnknown(this.status, this.details, key);
    return new (this.isTemporary ? NotCommitted : HoldfastError)(this.status, this.details);
  }
}

type _Node = { url: string; avoidedUntil: number };
type _Reader<Result> = (response: Response, abort: AbortController) => Promise<Result>;

/** The attempts of one call. Each goes to the next node, and a pause follows when all were tried. */
class _Attempts {
  private readonly deadline: number;
  private readonly nodes: _Node[];
  private count = 0;
  private began = 0;

  constructor(private readonly cluster: Cluster, private readonly waitMilliseconds = 0) {
    this.deadline = Date.now() + cluster._timeout + waitMilliseconds;
    this.nodes = cluster._nodesInTurn();
  }

  private get node(): _Node {
    return this.nodes[this.count % this.nodes.length]!;
  }

  async make<Result>(method: string, path: string, body: string | undefined, fields: Record<string, string>, read: _Reader<Result>): Promise<Result | _Failure> {
    const abort = new AbortController();
    const request = { method, body, headers: { ...this.cluster._fields, ...fields } };
    new Request(this.node.url, request); // Throws if the request is invalid.
    this.began = Date.now();
    const timer = setTimeout(() => abort.abort(), Math.max(100, Math.min(answerMilliseconds + this.waitMilliseconds, this.deadline - this.began)));
    try {
      const response = await fetch(this.node.url + path, { ...request, redirect: "error", signal: abort.signal });
      if (response.status !== 200 && response.status !== 202) {
        return new _Failure(response.status, await errorDetails(response), true, Number(response.headers.get("Retry-After") ?? NaN) * 1_000);
      }
      const result = await read(response, abort);
      this.node.avoidedUntil = 0;
      return result;
    } catch (error) {
      const cause = (error as { cause?: { code?: string; message?: string } }).cause;
      const isSent = cause?.code !== "ECONNREFUSED" && cause?.code !== "ENOTFOUND";
      return new _Failure(0, { message: `${this.node.url}: ${cause?.message || cause?.code || error}` }, isSent);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Gets ready for the next attempt, unless the time is up. */
  async goOn(failure: _Failure): Promise<boolean> {
    // The longer a node has kept this call waiting, the longer other calls try it last.
    this.node.avoidedUntil = Date.now() + 1_000 + 10 * Math.min(Date.now() - this.began, answerMilliseconds);
    const rounds = ++this.count / this.nodes.length;
    const rest = !Number.isInteger(rounds) ? 0 : failure.retryAfter >= 0 ? failure.retryAfter : Math.min(1_000, 50 * 2 ** rounds);
    if (Date.now() + rest >= this.deadline) return false;
    await pause(rest);
    return true;
  }
}

/** A cluster's nodes, which get calls in turn: each can answer for any entity. `fetch` keeps the connections open. */
export class Cluster {
  private readonly _nodes: _Node[];
  readonly _fields: Record<string, string>;
  readonly _timeout: number;
  private _turn: number;

  constructor(urls: string | string[], options: ClusterOptions = {}) {
    this._nodes = (typeof urls === "string" ? [urls] : urls).map((url) => ({ url: new URL(url).href.replace(/\/+$/, ""), avoidedUntil: 0 }));
    if (this._nodes.length === 0) throw new RangeError("name a node by its URL, as http://127.0.0.1:7480");
    this._fields = { "Content-Type": "application/json", ...(options.token ? { Authorization: `Bearer ${options.token}` } : {}) };
    this._timeout = options.timeoutMilliseconds ?? 30_000;
    // Programs that make a single call must not all choose the first node.
    this._turn = Math.floor(Math.random() * this._nodes.length);
  }

  _nodesInTurn(): _Node[] {
    const well = this._nodes.filter((node) => node.avoidedUntil <= Date.now());
    const avoided = this._nodes.filter((node) => !well.includes(node)).sort((one, other) => one.avoidedUntil - other.avoidedUntil);
    const first = this._turn++ % Math.max(1, well.length);
    return [...well.slice(first), ...well.slice(0, first), ...avoided];
  }

  /** Tries the nodes until one answers. A command that was sent may have taken effect until an answer to its key says otherwise. */
  async _call<Result>(method: string, path: string, body: unknown, fields: Record<string, string>, read: _Reader<Result>, waitSeconds = 0): Promise<Result> {
    const content = body === undefined ? undefined : JSON.stringify(body);
    const attempts = new _Attempts(this, waitSeconds * 1_000);
    for (let mayHaveHappened = false; ; ) {
      const answer = await attempts.make(method, path, content, fields, read);
      if (!(answer instanceof _Failure)) return answer;
      mayHaveHappened ||= answer.mayHaveHappened;
      if (!answer.isTemporary || !(await attempts.goOn(answer))) throw answer.error(fields["Idempotency-Key"], mayHaveHappened);
    }
  }

  protected async _batch<Result>(requests: Iterable<Prepared<Result>>): Promise<Array<Result | HoldfastError>> {
    const results: Array<Result | HoldfastError> = [];
    let isReachable = true;
    for (const part of parts([...requests])) {
      if (isReachable) {
        results.push(...(await this._settle(part)));
        // Otherwise each further part would wait for the whole time-out, too.
        isReachable = !results.slice(-part.length).every((result) => result instanceof HoldfastError && result.status === 0);
      } else {
        results.push(...part.map(() => new NotCommitted(0, { message: "not sent, as no node answered earlier requests of the batch" })));
      }
    }
    return results;
  }

  /** Repeats only those requests that have no final answer yet. */
  private async _settle<Result>(requests: Array<Prepared<Result>>): Promise<Array<Result | HoldfastError>> {
    const results: Array<Result | HoldfastError> = [];
    const attempts = new _Attempts(this);
    for (let unsettled = requests.map((request, place) => ({ request, place, mayHaveHappened: false })); ; ) {
      const answer = await attempts.make("POST", "/v1/batch", batchBody(unsettled.map((item) => item.request)), {}, json("results"));
      let temporary: _Failure | undefined;
      unsettled = unsettled.filter((item, position) => {
        const own = answer instanceof _Failure ? undefined : answer.results[position];
        if (own?.status === 200) {
          results[item.place] = item.request._result(own.body, own.replayed === true);
          return false;
        }
        const failure = answer instanceof _Failure ? answer : new _Failure(own.status, own.body.error);
        item.mayHaveHappened ||= failure.mayHaveHappened;
        results[item.place] = failure.error(item.request.key, item.mayHaveHappened);
        if (failure.isTemporary) temporary = failure;
        return failure.isTemporary;
      });
      if (!temporary || !(await attempts.goOn(temporary))) return results;
    }
  }
}

const batchBody = (requests: Array<Prepared<unknown>>) => `{"requests":[${requests.map((request) => request._text).join(",")}]}`;

function* parts<Result>(requests: Array<Prepared<Result>>): Iterable<Array<Prepared<Result>>> {
  const encoder = new TextEncoder();
  let part: Array<Prepared<Result>> = [];
  let size = batchBody([]).length;
  for (const request of requests) {
    const bytes = encoder.encode(request._text).length;
    if (part.length > 0 && (part.length === batchCountMax || size + bytes > batchBytesMax)) {
      yield part;
      [part, size] = [[], batchBody([]).length];
    }
    part.push(request);
    size += bytes + 1;
  }
  if (part.length > 0) yield part;
}

/** A node's error, which has a `code`; only a message if a proxy answered. */
async function errorDetails(response: Response): Promise<ErrorDetails> {
  const text = await response.text();
  try {
    const details = JSON.parse(text).error;
    if (typeof details.code === "string" && typeof details.requestID === "string") return { ...details };
  } catch {
    // Not a node's.
  }
  return { message: `HTTP status ${response.status}, not from a node: ${text.slice(0, 200)}` };
}

/** Reads an answer, which must have this member to be from a node. */
const json = (member: string) => async (response: Response): Promise<any> => {
  const document = await response.json();
  if (document?.[member] === undefined) throw new Error("HTTP status 200, not from a node");
  return document;
};

function receiptOf({ receipt, ...rest }: any, isReplayed: boolean): Receipt<any> {
  return { ...rest, ...receipt, ...(isReplayed ? { replayed: true } : {}) };
}

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
const newKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

const search = (choices: Record<string, string | number | undefined>) =>
  "?" + Object.entries(choices).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`])).join("&");

/** An entity, for commands and queries. */
export class Entity<State> {
  private readonly _path: string;

  constructor(private readonly _cluster: Cluster, private readonly _kind: string, private readonly _id: string) {
    if (_id === "." || _id === "..") throw new RangeError(`in a URL “${_id}” is no name: this entity cannot be reached with fetch`);
    this._path = `/v1/entities/${_kind}/${encodeURIComponent(_id)}`;
  }

  /** Its current state, or that at an earlier revision or time. */
  state(options: AskOptions & { revision?: number; at?: Date | string } = {}): Promise<Snapshot<State>> {
    const at = options.at instanceof Date ? options.at.toISOString() : options.at;
    const choices = { revision: options.revision, at, consistency: options.isLocal ? "local" : undefined };
    return this._cluster._call("GET", this._path + search(choices), undefined, {}, json("state"));
  }

  protected async _send<Reply>(name: string, body: unknown, options: SendOptions): Promise<Receipt<Reply>> {
    const fields: Record<string, string> = { "Idempotency-Key": options.key ?? newKey() };
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const path = `${this._path}/${name}${options.waitSeconds === undefined ? "" : search({ wait: options.waitSeconds })}`;
    const read = async (response: Response) => receiptOf(await json("receipt")(response), response.headers.get("Idempotent-Replayed") === "true");
    return this._cluster._call("POST", path, body, fields, read, options.waitSeconds);
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions): Promise<Reply> {
    const path = `${this._path}/${name}${options.isLocal ? "?consistency=local" : ""}`;
    return (await this._cluster._call("POST", path, body, {}, json("reply"))).reply;
  }

  protected _prepareCommand<Reply>(command: string, payload: unknown, { key = newKey(), ifRevision }: _PrepareOptions): Prepared<Receipt<Reply>> {
    return { key, _text: JSON.stringify({ kind: this._kind, id: this._id, command, payload, key, ifRevision }), _result: receiptOf };
  }

  protected _prepareQuery<Reply>(query: string, payload: unknown): Prepared<Reply> {
    return { _text: JSON.stringify({ kind: this._kind, id: this._id, query, payload }), _result: (answer) => answer.reply };
  }

  protected async *_events(after = 0): AsyncIterableIterator<any> {
    for (;;) {
      const page = await this._cluster._call("GET", `${this._path}/events${search({ after, limit: 1_024 })}`, undefined, {}, json("events"));
      yield* page.events;
      if (!page.more) return;
      // A page is empty if the program's upcasts drop all of its events.
      after = page.events.at(-1)?.revision ?? after + 1;
    }
  }

  protected _erase(key = newKey()): Promise<Erased> {
    return this._cluster._call("DELETE", this._path, undefined, { "Idempotency-Key": key }, json("receipt"));
  }
}

/** All entities of a kind. Call it with an id to get one of them. */
export interface Kind<Item, State, Event> {
  (id: string): Item;
  /** Lists the entities with events, or `limit` of them. `where` is an SQLite expression over id, revision and state: state->>'balance' < 10 */
  entities(options?: _ListOptions): AsyncIterableIterator<Listed<State>>;
  /** As `entities`, with a value in place of each state: members, as "title,free", or an SQLite expression. */
  select<Result = unknown>(value: string, options?: _ListOptions): AsyncIterableIterator<Listed<Result>>;
  /** Counts the entities with events. `sum`, `min` and `max` each name a member of the state, or are an SQLite expression. A sum beyond 2^53 is an error. */
  aggregate(options?: _Filters & { sum?: string; min?: string; max?: string }): Promise<Aggregated>;
  /** All events up to now, after a position or from the oldest one on. */
  events(options?: FeedOptions): AsyncIterableIterator<Event>;
  /** All events and then new ones as they happen, without end. Reconnects if necessary. `after: "now"` skips the existing events. */
  follow(options?: FeedOptions): AsyncIterableIterator<Event>;
}

function kindOf<Item, State, Event>(cluster: Cluster, name: string, entity: new (cluster: Cluster, kind: string, id: string) => Item): Kind<Item, State, Event> {
  const feed = `/v1/events/${name}`;
  const wish = (after: string | undefined, options: FeedOptions) => ({ after: after ?? null, type: options.types ?? [], limit: 1_024 });

  const filters = (options: _Filters) => Object.fromEntries(_filters.map((name) => [name, options[name] || undefined]));

  async function* select(value: string | undefined, options: _ListOptions = {}): AsyncIterableIterator<Listed<any>> {
    if (options.orderBy && options.limit === undefined) throw new RangeError("orderBy needs a limit, of at most 1,024");
    for (let after: string | undefined, left = options.limit ?? Infinity; left > 0; ) {
      const choices = { ...filters(options), select: value, "order-by": options.orderBy, limit: options.orderBy ? left : Math.min(left, 1_024), after };
      const page = await cluster._call("GET", `/v1/entities/${name}${search(choices)}`, undefined, {}, json("entities"));
      yield* page.entities;
      if (page.next === null) return;
      [after, left] = [page.next, left - page.entities.length];
    }
  }

  async function aggregate(options: _Filters & { sum?: string; min?: string; max?: string } = {}): Promise<Aggregated> {
    const choices = { ...filters(options), sum: options.sum, min: options.min, max: options.max };
    const aggregated = await cluster._call("GET", `/v1/aggregates/${name}${search(choices)}`, undefined, {}, json("count"));
    if (!Number.isSafeInteger(aggregated.sum ?? 0)) throw new RangeError(`the sum is about ${aggregated.sum}, and JavaScript rounds integers beyond 2^53: add up fewer entities`);
    return aggregated;
  }

  async function* events(options: FeedOptions = {}): AsyncIterableIterator<Event> {
    for (let after = options.after; ; ) {
      const page = await cluster._call("POST", feed, wish(after, options), {}, json("position"));
      after = page.position;
      yield* withPosition(page.events, page.position);
      if (!page.more) return;
    }
  }

  async function* follow(options: FeedOptions = {}): AsyncIterableIterator<Event> {
    let after = options.after;
    for (let hasBegun = false; ; ) {
      let stream: { lines: AsyncIterableIterator<string> };
      try {
        stream = await cluster._call("POST", feed, wish(after, options), { Accept: "text/event-stream" }, async (response, abort) => {
          if (!response.headers.get("Content-Type")?.startsWith("text/event-stream")) throw new Error("HTTP status 200, not from a node: no event stream");
          return { lines: lines(response, abort) };
        });
      } catch (error) {
        if (hasBegun && error instanceof NotCommitted) continue;
        throw error;
      }
      hasBegun = true;
      let arrived: any[] = [];
      let position = "";
      for await (const line of stream.lines) {
        if (line.startsWith("data: ")) arrived.push(JSON.parse(line.slice(6)));
        else if (line.startsWith("id: ")) position = line.slice(4);
        else if (line === "" && position) {
          // A batch is complete when its position has arrived. An incomplete one is sent again.
          after = position;
          yield* withPosition(arrived, position);
          [arrived, position] = [[], ""];
        }
      }
      await pause(1_000);
    }
  }

  return Object.assign((id: string) => new entity(cluster, name, id), { entities: (options?: _ListOptions) => select(undefined, options), select, aggregate, events, follow });
}

function withPosition(events: any[], position: string): any[] {
  if (events.length > 0) events[events.length - 1].position = position;
  return events;
}

/** Complete lines, until the connection is lost or silent. */
async function* lines(response: Response, abort: AbortController): AsyncIterableIterator<string> {
  const reader = response.body!.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for (;;) {
      const timer = setTimeout(() => abort.abort(), silenceMilliseconds);
      const chunk = await reader.read().catch(() => ({ done: true, value: undefined })).finally(() => clearTimeout(timer));
      if (chunk.done) return;
      const parts = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
      rest = parts.pop()!;
      yield* parts;
    }
  } finally {
    abort.abort();
  }
}
