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
}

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

const pause = (milliseconds: number) => new Promise<void>((resume) => setTimeout(resume, milliseconds));

/** A cluster's nodes, which are tried in turn: each can answer for any entity. */
export class Cluster {
  private readonly _urls: string[];
  private readonly _fields: Record<string, string>;
  private readonly _timeout: number;
  private _turn = 0;

  constructor(urls: string | string[], options: ClusterOptions = {}) {
    this._urls = (typeof urls === "string" ? [urls] : urls).map((url) => new URL(url).href.replace(/\/+$/, ""));
    if (this._urls.length === 0) throw new RangeError("name a node by its URL, as http://127.0.0.1:7480");
    this._fields = { "Content-Type": "application/json", ...(options.token ? { Authorization: `Bearer ${options.token}` } : {}) };
    this._timeout = options.timeoutMilliseconds ?? 30_000;
  }

  /** Tries the nodes in turn until one answers. A command that was sent may have taken effect until an answer to its key says otherwise. */
  async _call<Result>(
    method: string, path: string, body: unknown, fields: Record<string, string>, read: (response: Response, abort: AbortController) => Promise<Result>,
  ): Promise<Result> {
    const key = fields["Idempotency-Key"];
    const request = { method, body: body === undefined ? undefined : JSON.stringify(body), headers: { ...this._fields, ...fields } };
    new Request(this._urls[0]!, request); // Throws if the request is invalid.
    const deadline = Date.now() + this._timeout;
    let mayHaveHappened = false;
    for (let attempts = 1; ; attempts++) {
      const url = this._urls[this._turn % this._urls.length]!;
      const abort = new AbortController();
      const timer = setTimeout(() => abort.abort(), Math.max(100, Math.min(answerMilliseconds, deadline - Date.now())));
      let status = 0;
      let details: ErrorDetails;
      let retryAfter = NaN;
      let isSent = true;
      let code: string | undefined; // Only errors from a node have a code. An answer from a proxy does not say what happened.
      try {
        const response = await fetch(url + path, { ...request, redirect: "error", signal: abort.signal });
        if (response.status === 200) return await read(response, abort);
        details = await errorDetails(response);
        code = details.code;
        status = response.status;
        retryAfter = Number(response.headers.get("Retry-After") ?? NaN) * 1_000;
      } catch (error) {
        const cause = (error as { cause?: { code?: string; message?: string } }).cause;
        isSent = cause?.code !== "ECONNREFUSED" && cause?.code !== "ENOTFOUND";
        details = { message: `${url}: ${cause?.message || cause?.code || error}` };
      } finally {
        clearTimeout(timer);
      }
      if (code === "refused") throw new Refused(status, details);
      mayHaveHappened ||= isSent && (code === undefined || code === "outcome-unknown");
      if (![0, 502, 503, 504].includes(status)) {
        // Only a wrong revision is an answer to the key. Other errors say nothing about earlier attempts.
        if (key && mayHaveHappened && code !== "revision-mismatch") throw new OutcomeUnknown(status, details, key);
        throw new HoldfastError(status, details);
      }
      this._turn++;
      const rounds = attempts / this._urls.length;
      const rest = !Number.isInteger(rounds) ? 0 : retryAfter >= 0 ? retryAfter : Math.min(1_000, 50 * 2 ** rounds);
      if (Date.now() + rest >= deadline) {
        if (key && mayHaveHappened) throw new OutcomeUnknown(status, details, key);
        throw new NotCommitted(status, details);
      }
      await pause(rest);
    }
  }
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

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
const newKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

const search = (choices: Record<string, string | number | undefined>) =>
  "?" + Object.entries(choices).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`])).join("&");

/** An entity, for commands and queries. */
export class Entity<State> {
  private readonly _path: string;

  constructor(private readonly _cluster: Cluster, kind: string, id: string) {
    if (id === "." || id === "..") throw new RangeError(`in a URL “${id}” is no name: this entity cannot be reached with fetch`);
    this._path = `/v1/entities/${kind}/${encodeURIComponent(id)}`;
  }

  /** Its current state, or an earlier one. */
  state(options: AskOptions & { revision?: number } = {}): Promise<Snapshot<State>> {
    const choices = { revision: options.revision, consistency: options.isLocal ? "local" : undefined };
    return this._cluster._call("GET", this._path + search(choices), undefined, {}, json("state"));
  }

  protected async _send<Reply>(name: string, body: unknown, options: SendOptions): Promise<Receipt<Reply>> {
    const fields: Record<string, string> = { "Idempotency-Key": options.key ?? newKey() };
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const answer = await this._cluster._call("POST", `${this._path}/${name}`, body, fields, json("receipt"));
    return { reply: answer.reply, ...answer.receipt };
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions): Promise<Reply> {
    const path = `${this._path}/${name}${options.isLocal ? "?consistency=local" : ""}`;
    return (await this._cluster._call("POST", path, body, {}, json("reply"))).reply;
  }
}

/** All entities of a kind. Call it with an id to get one of them. */
export interface Kind<Item, State, Event> {
  (id: string): Item;
  /** Lists all entities with events. `where` is an SQLite expression over id, revision and state: state->>'balance' < 10 */
  entities(options?: _Filters): AsyncIterableIterator<Listed<State>>;
  /** All events up to now, after a position or from the oldest one on. */
  events(options?: FeedOptions): AsyncIterableIterator<Event>;
  /** All events and then new ones as they happen, without end. Reconnects if necessary. `after: "now"` skips the existing events. */
  follow(options?: FeedOptions): AsyncIterableIterator<Event>;
}

function kindOf<Item, State, Event>(cluster: Cluster, name: string, entity: new (cluster: Cluster, kind: string, id: string) => Item): Kind<Item, State, Event> {
  const feed = `/v1/events/${name}`;
  const wish = (after: string | undefined, options: FeedOptions) => ({ after: after ?? null, type: options.types ?? [], limit: 1_024 });

  async function* entities(options: _Filters = {}): AsyncIterableIterator<Listed<State>> {
    for (let after: string | undefined; ; ) {
      const choices = { ...Object.fromEntries(_filters.map((name) => [name, options[name] || undefined])), after };
      const page = await cluster._call("GET", `/v1/entities/${name}${search(choices)}`, undefined, {}, json("entities"));
      yield* page.entities;
      if (page.next === null) return;
      after = page.next;
    }
  }

  async function* events(options: FeedOptions = {}): AsyncIterableIterator<Event> {
    for (let after = options.after; ; ) {
      const page = await cluster._call("POST", feed, wish(after, options), {}, json("position"));
      after = page.position;
      yield* batch(page.events, page.position);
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
          yield* batch(arrived, position);
          [arrived, position] = [[], ""];
        }
      }
      await pause(1_000);
    }
  }

  return Object.assign((id: string) => new entity(cluster, name, id), { entities, events, follow });
}

function batch(events: any[], position: string): any[] {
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
