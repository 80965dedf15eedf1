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
  /** From `reserve` with several ledgers: the one that failed. */
  id?: string;
}

/** Any error. `status` is the HTTP status, or 0 if no node answered. */
export class HoldfastError extends Error {
  readonly code: string;
  constructor(readonly status: number, readonly details: ErrorDetails) {
    super(details.message ?? `HTTP status ${status}`);
    this.name = new.target.name;
    this.code = details.code ?? "unavailable";
  }

  /** Restores an error from its JSON, or from `{ ...error }`, which another process or a worker has sent. */
  static from(sent: { name: string; status: number; details: ErrorDetails; key?: string; kind?: string; command?: string }): HoldfastError {
    if (sent.name === Refused.name) return new Refused(sent.status, sent.details, sent.kind, sent.command);
    if (sent.name === OutcomeUnknown.name) return new OutcomeUnknown(sent.status, sent.details, sent.key ?? "");
    return new (sent.name === NotCommitted.name ? NotCommitted : HoldfastError)(sent.status, sent.details);
  }
}

/** The entity refused the command, for the reason in `refusal`. Nothing happened. */
export class Refused extends HoldfastError {
  constructor(status: number, details: ErrorDetails, readonly kind?: string, readonly command?: string) {
    super(status, details);
  }

  get refusal(): unknown {
    return this.details.refusal;
  }
}

/** Whether an entity of this kind has refused this command. If so, `error.refusal` has the command's type of refusal. */
export function isRefused<_Kind extends keyof _Refusals, _Name extends keyof _Refusals[_Kind]>(
  error: unknown, kind: _Kind, command: _Name,
): error is Refused & { readonly refusal: _Refusals[_Kind][_Name] } {
  return error instanceof Refused && error.kind === kind && error.command === command;
}

/** Nothing happened, and nothing will: no node could execute the command in time. Another client may still have sent the same key. */
export class NotCommitted extends HoldfastError {}

/** The command may have taken effect, or may do so later. Send it again under `key` to find out; after NO_KEY that is empty. */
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
  readonly _command?: _Command;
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
  /** Who sent the event's command, if the node requires authentication. */
  caller?: string;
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
  /** With `groupBy`, in the order of their keys. */
  groups?: AggregatedGroup[];
}

/** The entities for which `groupBy` has the value `key`. */
export interface AggregatedGroup extends Omit<Aggregated, "groups"> {
  key: number | string | null;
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
  /** The most requests in one part of a batch; 1,000 by default. */
  batchCountMax?: number;
  /** The most bytes in one part of a batch; 1 MiB by default. */
  batchBytesMax?: number;
}

/** As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried. */
export const NO_KEY = "\0no key";

export interface SendOptions {
  /** The Idempotency-Key, or NO_KEY; by default generated for each call. */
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
// After so long without an answer, the node is asked whether it is ready. It has as long again to say so.
const patienceMilliseconds = 500;
const streamPatienceMilliseconds = 2_000;
// When such a check is given up, so that the next can begin.
const checkMilliseconds = 2_000;
// What a node takes in one request.
const batchCountMax = 1_000;
const batchBytesMax = 1 << 20;
// How many keys of unknown outcome a client remembers.
const doubtsMax = 100_000;

// When a connection breaks, a browser sends the request again by itself. So any answer may be that of a second attempt.
const isBrowser = "document" in globalThis || "importScripts" in globalThis;

const now = () => performance.now();
const pause = (milliseconds: number) => new Promise<void>((resume) => setTimeout(resume, milliseconds));

// Retries

interface _Request {
  method: string;
  path: string;
  /** A document without this member is not from a node. Without one, the request is for an event stream. */
  member?: string;
  body?: string;
  fields?: Record<string, string>;
  /** How long a node that is ready may take, apart from the wait. */
  answerMilliseconds?: number;
  waitMilliseconds?: number;
  /** Whether it normally takes milliseconds. */
  isQuick?: boolean;
  isLocal?: boolean;
}

interface _Answer {
  response: Response;
  text: string;
  /** The lines of an event stream that is still open. */
  lines?: AsyncIterableIterator<string>;
}

interface _Command {
  readonly kind: string;
  readonly id: string;
  readonly name: string;
  readonly key: string | undefined;
  mayHaveHappened: boolean;
}

/** A request of a batch, and its latest result. */
interface _Item {
  prepared: Prepared<unknown>;
  command: _Command | undefined;
  result?: unknown;
}

const identity = (command: _Command) => JSON.stringify([command.kind, `${command.id}`, `${command.key}`.trim()]);

/** How one attempt failed. An error without a code does not say what happened. */
class _Failure {
  readonly isTemporary: boolean;
  readonly mayHaveHappened: boolean;
  /** Other errors say nothing about earlier attempts. */
  readonly answersKey: boolean;

  constructor(readonly status: number, readonly details: ErrorDetails, isSent = true, readonly retryAfter?: number) {
    const isDoubtful = status === 504 || [undefined, "session-expired", "already-acknowledged", "unreadable-reply"].includes(details.code);
    this.isTemporary = [0, 429, 502, 503, 504].includes(status);
    this.mayHaveHappened = isSent && (isDoubtful || (isBrowser && this.isTemporary));
    this.answersKey = ["refused", "revision-mismatch", "request-id-conflict", "erased"].includes(details.code ?? "");
  }
}

/** What a client knows about a node. */
class _Node {
  openAttempts = 0;
  avoidedUntil = 0;
  /** What its last check said. */
  isReady = true;
  /** Since when it owes an answer to a check; infinite if it owes none. */
  askedSince = Infinity;
  /** When its last check ended; infinite while one is under way. */
  checkedAt = -Infinity;

  constructor(readonly url: string) {}

  isSilent(milliseconds: number): boolean {
    return now() - this.askedSince > milliseconds;
  }

  isDown(milliseconds: number): boolean {
    return !this.isReady || this.isSilent(milliseconds);
  }

  get isWell(): boolean {
    return this.isReady && this.askedSince === Infinity;
  }

  noteAnswer(): void {
    this.askedSince = this.checkedAt === Infinity ? now() : Infinity;
  }
}

/** One request to one node. */
class _Attempt {
  readonly began = now();
  isUntrusted = false;
  /** Why this client has given the attempt up. */
  reason: string | undefined;
  private readonly abort = new AbortController();
  private end: number;
  private quietSince = this.began;
  private wasLost = false;

  constructor(private readonly caller: _Caller, readonly node: _Node, milliseconds: number, private patience: number) {
    this.end = this.began + milliseconds;
  }

  async exchange(request: _Request): Promise<_Answer | _Failure> {
    const headers = { ...this.caller.fields, ...request.fields };
    const options = { method: request.method, body: request.body, headers, redirect: "manual" as const };
    new Request(this.node.url, options); // Throws if the request is invalid.
    try {
      const response = await this.watched(fetch(this.node.url + request.path, { ...options, signal: this.abort.signal }));
      const isStream = !request.member && response.status === 200 && response.headers.get("Content-Type")?.startsWith("text/event-stream");
      return isStream ? { response, text: "", lines: this.lines(response) } : { response, text: await this.watched(response.text()) };
    } catch (error) {
      return this.failure(error);
    }
  }

  /** Only Node.js says why a request failed. Without that, it may have been sent. */
  private failure(error: any): _Failure {
    const cause = error?.cause?.errors?.[0] ?? error?.cause;
    const code = `${cause?.code}`;
    this.isUntrusted = /cert|^unable_to_verify_leaf_signature$|^invalid_(ca|purpose)$/i.test(code) && !code.includes("ALERT");
    const isUnconnected = ["connect", "getaddrinfo"].includes(cause?.syscall) || ["ECONNREFUSED", "ENOTFOUND", "UND_ERR_CONNECT_TIMEOUT"].includes(code);
    const advice = this.isUntrusted ? ". Check the host's name, and name your CA in NODE_EXTRA_CA_CERTS" : "";
    const message = `${this.node.url}: ${this.reason ?? (cause?.message || cause?.code || error)}${advice}`;
    return new _Failure(0, { message }, !isUnconnected && !this.isUntrusted);
  }

  private async watched<Result>(step: Promise<Result>): Promise<Result> {
    const timer = setInterval(() => this.watch(), Math.max(10, this.caller.patience / 5));
    try {
      return await step;
    } finally {
      clearInterval(timer);
    }
  }

  /** Gives up if the time is up, or if the node is down while another is well. A slow answer alone is no reason. */
  private watch(): void {
    const isQuiet = now() >= this.quietSince + this.patience;
    const isLate = now() >= this.end;
    const isLost = isLate || (isQuiet && this.node.isDown(this.patience) && this.caller.nodes.some((node) => node.isWell));
    // If this process was stalled, an answer may be waiting. So it takes two ticks in a row.
    if (isLost && this.wasLost) {
      this.reason = isLate ? "timed out" : this.node.isReady ? "it does not answer" : "it is not ready";
      return this.abort.abort();
    }
    this.wasLost = isLost;
    if (!isQuiet) return;
    for (const node of this.node.isDown(this.patience / 2) ? this.caller.nodes : [this.node]) this.caller.checkSoon(node, this.patience);
  }

  /** Complete lines, until the connection is lost or silent. */
  private async *lines(response: Response): AsyncIterableIterator<string> {
    const reader = response.body!.getReader();
    const decoder = new TextDecoder();
    this.patience = Math.max(this.patience, streamPatienceMilliseconds);
    try {
      for (let rest = ""; ; ) {
        this.quietSince = now();
        this.end = this.quietSince + silenceMilliseconds;
        this.wasLost = false;
        const chunk = await this.watched(reader.read()).catch(() => undefined);
        if (!chunk || chunk.done) return;
        const lines = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
        rest = lines.pop()!;
        yield* lines;
      }
    } finally {
      this.abort.abort();
    }
  }
}

/** The attempts of one call. Each round tries the nodes once, the best first, and ends with a pause. */
class _Attempts {
  private readonly deadline: number;
  private readonly local: _Node;
  private last: _Attempt | undefined;
  private untried: _Node[];
  private readonly untrusted = new globalThis.Set<_Node>();
  private hasAnswer = false;
  private rounds = 0;
  private givenUp = 0;

  constructor(private readonly caller: _Caller, waitMilliseconds = 0) {
    this.deadline = now() + caller.timeout + waitMilliseconds;
    this.local = caller.local;
    this.untried = caller.nodes;
  }

  /** Returns a node's document, the lines of its event stream, or a `_Failure`. */
  async make(request: _Request, commands: Array<_Command | undefined>): Promise<any> {
    const node = this.caller.choose(this.untried, request.isLocal);
    this.last = this.attempt(node, request, commands.every((command) => !command || command.key !== undefined));
    node.openAttempts++;
    const answer = await this.last.exchange(request).finally(() => node.openAttempts--);
    if (answer instanceof _Failure) return answer;
    node.noteAnswer();
    this.hasAnswer = true;
    const document = answer.lines ?? documentOf(answer, request.member);
    if (document instanceof _Failure) return document;
    node.avoidedUntil = 0;
    if (request.isLocal && this.caller.local === this.local) this.caller.local = node;
    return document;
  }

  private attempt(node: _Node, request: _Request, isRepeatable: boolean): _Attempt {
    const caller = this.caller;
    // Limits grow, or a slow cluster would get new attempts faster than it can answer them.
    const growth = 2 ** Math.min(this.givenUp, 4);
    let milliseconds = (request.answerMilliseconds ?? answerMilliseconds) * growth + (request.waitMilliseconds ?? 0);
    // A connection can be dead although its node is ready.
    const hasChoice = this.untried.some((other) => other !== node && other.isWell);
    if (request.isQuick && isRepeatable && hasChoice && this.givenUp === 0) milliseconds = 4 * caller.patience;
    // A command without a key has no second chance.
    const patience = caller.nodes.length > 1 ? caller.patience * growth * (isRepeatable ? 1 : 2) : Infinity;
    return new _Attempt(caller, node, Math.max(100, Math.min(milliseconds, this.deadline - now())), patience);
  }

  /** Gets ready for the next attempt, unless the time is up or no node's certificate is trusted. */
  async goOn(failure: _Failure): Promise<boolean> {
    const { node, began, reason, isUntrusted } = this.last!;
    const { nodes, patience } = this.caller;
    // A node that is down returns when it passes a check. Others are tried last, the longer the slower they failed.
    if (!node.isDown(patience)) node.avoidedUntil = now() + 1_000 + 10 * Math.min(now() - began, answerMilliseconds);
    if (reason) this.givenUp++;
    if (isUntrusted) this.untrusted.add(node);
    this.untried = this.untried.filter((other) => other !== node);
    let rest = 0;
    // It is faster to ask a node that answers again than to wait for a silent one.
    if (this.untried.every((other) => this.hasAnswer && other.isSilent(patience))) {
      this.untried = nodes;
      this.hasAnswer = false;
      this.rounds++;
      rest = failure.retryAfter ?? Math.min(1_000, 50 * 2 ** this.rounds);
    }
    if (now() + rest >= this.deadline || this.untrusted.size === nodes.length) return false;
    await pause(rest);
    return true;
  }
}

/** Chooses nodes, retries, and remembers what is in doubt. */
class _Caller {
  readonly nodes: _Node[];
  readonly fields: Record<string, string>;
  readonly timeout: number;
  readonly patience: number;
  /** Local reads stay with one node, as another replica may be behind it. */
  local: _Node;
  private readonly countMax: number;
  private readonly bytesMax: number;
  private readonly doubts = new globalThis.Set<string>();
  private turn: number;

  constructor(urls: string | string[], options: ClusterOptions) {
    const listed = (typeof urls === "string" ? urls.split(/,\s*(?=https?:)/) : urls).map((url) => new URL(url));
    if (listed.length === 0 || listed.some((url) => !/^https?:$/.test(url.protocol) || url.username || url.password || url.search || url.hash)) {
      throw new RangeError("name nodes by their URLs, as http://127.0.0.1:7480, without a password or parameters");
    }
    this.nodes = listed.map((url) => new _Node(url.href.replace(/\/+$/, "")));
    this.fields = { "Content-Type": "application/json", ...(options.token ? { Authorization: `Bearer ${options.token}` } : {}) };
    this.timeout = within("timeoutMilliseconds", Math.max(options.timeoutMilliseconds ?? 30_000, 0), 0, Infinity);
    this.patience = Math.min(patienceMilliseconds, this.timeout / 8);
    this.countMax = within("batchCountMax", options.batchCountMax ?? batchCountMax, 1, batchCountMax);
    this.bytesMax = within("batchBytesMax", options.batchBytesMax ?? batchBytesMax, 1, batchBytesMax);
    // Programs that make a single call must not all choose the first node.
    this.turn = Math.floor(Math.random() * this.nodes.length);
    this.local = this.nodes[0]!;
  }

  choose(nodes: _Node[], isLocal = false): _Node {
    for (const node of this.nodes) if (node.isDown(this.patience) && this.nodes.length > 1) this.checkSoon(node, this.patience);
    if (isLocal) return least(nodes, (node) => [node.isSilent(this.patience), node !== this.local]);
    const well = nodes.filter((node) => node.isWell && node.avoidedUntil <= now());
    if (well.length === 0) return least(nodes, (node) => [node.isSilent(this.patience), !node.isWell, node.avoidedUntil]);
    const first = ++this.turn % well.length;
    return least([...well.slice(first), ...well.slice(0, first)], (node) => [node.openAttempts]);
  }

  checkSoon(node: _Node, interval: number): void {
    if (now() < node.checkedAt + interval) return;
    node.checkedAt = Infinity;
    node.askedSince = Math.min(node.askedSince, now());
    void this.check(node);
  }

  /** Asks a node whether it is ready. One that is cut off from the others is not. */
  private async check(node: _Node): Promise<void> {
    const answer = await new _Attempt(this, node, checkMilliseconds, Infinity).exchange({ method: "GET", path: "/readyz", member: "status" });
    if (!(answer instanceof _Failure)) {
      node.isReady = ![502, 503, 504].includes(answer.response.status);
      node.askedSince = Infinity;
    }
    node.checkedAt = now();
  }

  private noteReceipt(command: _Command | undefined): void {
    if (!command) return;
    command.mayHaveHappened = true;
    if (this.doubts.size > 0) this.doubts.delete(identity(command));
  }

  /** Returns what the caller gets if this is the last attempt, and whether another may follow. */
  private noteFailure(command: _Command | undefined, failure: _Failure): { error: HoldfastError; mayRepeat: boolean } {
    const { status, details, isTemporary } = failure;
    if (command && failure.answersKey) {
      this.doubts.delete(identity(command));
    } else if (command && (failure.mayHaveHappened || command.mayHaveHappened || this.doubts.has(identity(command)))) {
      command.mayHaveHappened = true;
      if (command.key !== undefined) this.doubts.add(identity(command));
      if (this.doubts.size > doubtsMax) this.doubts.delete(this.doubts.values().next().value!);
      return { error: new OutcomeUnknown(status, details, command.key ?? ""), mayRepeat: isTemporary && command.key !== undefined };
    }
    if (details.code === "refused") return { error: new Refused(status, details, command?.kind, command?.name), mayRepeat: false };
    return { error: new (isTemporary ? NotCommitted : HoldfastError)(status, details), mayRepeat: isTemporary };
  }

  /** Tries the nodes until one answers. */
  async perform(request: _Request, command?: _Command): Promise<any> {
    for (const attempts = new _Attempts(this, request.waitMilliseconds); ; ) {
      const answer = await attempts.make(request, [command]);
      if (!(answer instanceof _Failure)) {
        this.noteReceipt(command);
        return answer;
      }
      const { error, mayRepeat } = this.noteFailure(command, answer);
      if (!mayRepeat || !(await attempts.goOn(answer))) throw error;
    }
  }

  async performBatch(requests: Iterable<Prepared<unknown>>): Promise<any[]> {
    const items = [...requests].map((prepared): _Item => {
      if (typeof prepared?._text !== "string") throw new TypeError("a batch takes the results of `prepare`; a command without it has been sent by itself");
      const command = prepared._command;
      // Without a key, it is a new command each time.
      return { prepared, command: command && command.key === undefined ? { ...command, mayHaveHappened: false } : command };
    });
    // The next request is the last.
    const waiting = [...items].reverse();
    for (let bytesMax = this.bytesMax; waiting.length > 0; ) {
      const part = takePart(waiting, this.countMax, bytesMax);
      const tooLarge = await this.settle(part);
      if (tooLarge.length > 0) {
        bytesMax = byteCount(batchBody(tooLarge)) / 2;
        waiting.push(...[...tooLarge].reverse());
      } else if (part.every((item) => item.result instanceof HoldfastError && item.result.status === 0)) {
        // Each further part would wait for the whole time-out, too.
        break;
      }
    }
    const unsent = new _Failure(0, { message: "not sent, as no node answered earlier requests of the batch" }, false);
    for (const item of waiting) item.result = this.noteFailure(item.command, unsent).error;
    return items.map((item) => item.result);
  }

  /** Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts. */
  private async settle(items: _Item[]): Promise<_Item[]> {
    for (const attempts = new _Attempts(this); ; ) {
      const request = { method: "POST", path: "/v1/batch", member: "results", body: batchBody(items) };
      let answer = await attempts.make(request, items.map((item) => item.command));
      if (answer instanceof _Failure) {
        if (answer.status === 413 && items.length > 1) return items;
      } else if (answer.results?.length !== items.length) {
        answer = new _Failure(0, { message: "HTTP status 200, not from a node: the results do not match the batch" });
      }
      let temporary: _Failure | undefined;
      items = items.filter((item, place) => {
        const own = answer instanceof _Failure ? undefined : answer.results[place];
        if (own?.status === 200) {
          this.noteReceipt(item.command);
          item.result = item.prepared._result(own.body, own.replayed === true);
          return false;
        }
        const failure = answer instanceof _Failure ? answer : new _Failure(own.status, own.body.error);
        const { error, mayRepeat } = this.noteFailure(item.command, failure);
        item.result = error;
        if (mayRepeat) temporary ??= failure;
        return mayRepeat;
      });
      if (!temporary || !(await attempts.goOn(temporary))) return [];
    }
  }
}

/** The first of the nodes with the least rank. Ranks compare like words in a dictionary. */
function least(nodes: _Node[], rank: (node: _Node) => Array<number | boolean>): _Node {
  return nodes.reduce((best, node) => {
    const bestRank = rank(best);
    const difference = rank(node).map((value, place) => Number(value) - Number(bestRank[place])).find((each) => each !== 0);
    return difference !== undefined && difference < 0 ? node : best;
  });
}

/** A node's document. Its error, and anything from a proxy, is a `_Failure`. */
function documentOf({ response, text }: _Answer, member: string | undefined): any {
  const { status, headers } = response;
  const isSuccess = status === 200 || status === 202;
  const seconds = headers.get("Retry-After") ?? "";
  const retryAfter = /^\d+$/.test(seconds) ? Number(seconds) * 1_000 : undefined;
  let document;
  try {
    document = JSON.parse(text);
  } catch {
    // It is not from a node.
  }
  if (isSuccess && member && document?.[member] !== undefined) {
    return headers.get("Idempotent-Replayed") === "true" && "reply" in document ? { ...document, replayed: true } : document;
  }
  const details = document?.error;
  if (!isSuccess && typeof details?.code === "string" && typeof details.requestID === "string") return new _Failure(status, details, true, retryAfter);
  const message = `HTTP status ${status}, not from a node: ${text.slice(0, 200)}`;
  // A proxy gives these two instead of forwarding a request. Any other status may follow a commit.
  const code = status === 413 ? "too-large" : status === 429 ? "overloaded" : undefined;
  return new _Failure(isSuccess ? 0 : status, code ? { code, message } : { message }, true, retryAfter);
}

const batchBody = (items: _Item[]) => `{"requests":[${items.map((item) => item.prepared._text).join(",")}]}`;
const byteCount = (text: string) => new TextEncoder().encode(text).length;

function takePart(waiting: _Item[], countMax: number, bytesMax: number): _Item[] {
  const part = [waiting.pop()!];
  for (let size = byteCount(batchBody(part)); waiting.length > 0 && part.length < countMax; ) {
    size += 1 + byteCount(waiting.at(-1)!.prepared._text);
    if (size > bytesMax) break;
    part.push(waiting.pop()!);
  }
  return part;
}

// Arguments

function within(name: string, value: number, least: number, most: number): number {
  if (!(value >= least && value <= most)) throw new RangeError(`${name} must be from ${least} to ${most}, not ${value}`);
  return Number(value);
}

const warnedSubjects = new globalThis.Set<string>();

function warnOnce(subject: string, rest: string): void {
  if (!warnedSubjects.has(subject)) console.warn(`holdfast: ${subject} ${rest}`);
  warnedSubjects.add(subject);
}

/** Without a type checker, a misspelt option is dropped. It is no error, as callers may pass objects with other members. */
function checkOptions(options: object, known: readonly string[]): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    warnOnce(`the option “${name}”`, `has no effect; this call takes ${known.join(", ")}`);
  }
}

/** A value without a text of its own must not become an id or key like "undefined", which such calls would share. */
function requireText(name: string, value: unknown): void {
  if (typeof value === "string") return;
  if (typeof value === "function" || /^(undefined|null|NaN|Invalid Date|\[object .*\])$/.test(`${value}`)) {
    throw new TypeError(`${name} is a text, not ${value}`);
  }
}

/** For JSON, in which an object has the form that its `toJSON` gives it. */
const textOf = (value: unknown) => (value === undefined || typeof value === "object" ? value : `${value}`);

/** Refuses the values whose meaning `JSON.stringify` would change. An infinite member is sent as null: no limit. */
function encoded(document: unknown): string {
  return JSON.stringify(document, function (this: Record<string, unknown>, name: string, value: unknown) {
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isNoLimit = !Array.isArray(this) && ((value === Infinity && name !== "min") || (value === -Infinity && name !== "max"));
    const isLost =
      (type === "Number" && !Number.isFinite(Number(value)) && !isNoLimit) ||
      (value === null && this[name] instanceof Date) ||
      (type === "Map" && (value as { size: number }).size > 0) ||
      ["Set", "Promise"].includes(type);
    if (isLost) throw new RangeError(`JSON has no form for the value of “${name}”, ${this[name]}; nothing was sent`);
    if (["function", "symbol"].includes(typeof value)) warnOnce(`the member “${name}”`, `is a ${typeof value}, and is not sent`);
    return value;
  });
}

function keyField(command: _Command): Record<string, string> {
  if (command.key === undefined) return {};
  // In HTTP, the white space around a value is no part of it.
  const key = `${command.key}`.trim();
  if (/^$|\p{Cc}/u.test(key)) throw new RangeError(`the key ${JSON.stringify(key)} is empty, or has a control character`);
  return { "Idempotency-Key": key };
}

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
const newKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

function search(choices: Record<string, string | number | undefined>): string {
  const given = Object.entries(choices).flatMap(([name, value]) => (value === undefined || value === "" ? [] : [`${name}=${encodeURIComponent(value)}`]));
  return given.length > 0 ? `?${given.join("&")}` : "";
}

// The client

/** A cluster's nodes, which share the calls: each can answer for any entity. `fetch` keeps the connections open. */
export class Cluster {
  /** @internal */
  readonly _caller: _Caller;

  /** `urls`: a list, or one text with commas between them. */
  constructor(urls: string | string[], options: ClusterOptions = {}) {
    checkOptions(options, ["token", "timeoutMilliseconds", "batchCountMax", "batchBytesMax"]);
    this._caller = new _Caller(urls, options);
  }

  protected _batch<Result>(requests: Iterable<Prepared<Result>>): Promise<Array<Result | HoldfastError>> {
    return this._caller.performBatch(requests);
  }
}

function receiptOf({ receipt, ...rest }: any, isReplayed = false): Receipt<any> {
  return { ...rest, ...receipt, ...(isReplayed ? { replayed: true } : {}) };
}

/** An entity, for commands and queries. */
export class Entity<State> {
  private readonly _caller: _Caller;
  private readonly _path: string;

  constructor(cluster: Cluster, private readonly _kind: string, private readonly _id: string) {
    requireText("an id", _id);
    if (_id === "." || _id === "..") throw new RangeError(`in a URL “${_id}” is no name: this entity cannot be reached with fetch`);
    this._caller = cluster._caller;
    this._path = `/v1/entities/${_kind}/${encodeURIComponent(_id)}`;
  }

  /** Its current state, or that at an earlier revision or time. */
  state(options: AskOptions & { revision?: number; at?: Date | string } = {}): Promise<Snapshot<State>> {
    checkOptions(options, ["revision", "at", "isLocal"]);
    const { revision, isLocal } = options;
    const at = options.at instanceof Date ? options.at.toISOString() : options.at;
    const path = this._path + search({ revision, at, consistency: isLocal ? "local" : undefined });
    return this._caller.perform({ method: "GET", path, member: "state", isQuick: revision === undefined && at === undefined, isLocal });
  }

  private _command(name: string, options: SendOptions): _Command {
    if (options && typeof options !== "object") throw new TypeError(`the options of “${name}” are an object, as { key }, not ${options}`);
    checkOptions(options, ["key", "ifRevision", "waitSeconds"]);
    if (Number.isNaN(options.ifRevision)) throw new RangeError(`ifRevision is a revision, not ${options.ifRevision}`);
    const key = options.key ?? newKey();
    requireText("a key", key);
    if (key === NO_KEY && isBrowser) throw new RangeError("a browser may send a request twice, so its commands need keys: leave out NO_KEY");
    return { kind: this._kind, id: this._id, name, key: key === NO_KEY ? undefined : key, mayHaveHappened: false };
  }

  protected async _send<Reply>(name: string, body: unknown, options: SendOptions): Promise<Receipt<Reply>> {
    const command = this._command(name, options);
    if (options.ifRevision === null) throw new RangeError("ifRevision is a revision, not null");
    const fields = keyField(command);
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const waitMilliseconds = within("waitSeconds", options.waitSeconds ?? 0, 0, Infinity) * 1_000;
    const path = `${this._path}/${name}${search({ wait: options.waitSeconds })}`;
    const request = { method: "POST", path, member: "receipt", body: encoded(body), fields, waitMilliseconds, isQuick: waitMilliseconds === 0 };
    return receiptOf(await this._caller.perform(request, command));
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions): Promise<Reply> {
    checkOptions(options, ["isLocal"]);
    const { isLocal } = options;
    const path = `${this._path}/${name}${isLocal ? "?consistency=local" : ""}`;
    return (await this._caller.perform({ method: "POST", path, member: "reply", body: encoded(body), isQuick: true, isLocal })).reply;
  }

  protected _prepareCommand<Reply>(name: string, payload: unknown, options: _PrepareOptions): Prepared<Receipt<Reply>> {
    const command = this._command(name, options);
    if (options.waitSeconds) throw new TypeError("the commands of a batch do not wait: leave out waitSeconds");
    const _text = encoded({ kind: this._kind, id: textOf(this._id), command: name, payload, key: textOf(command.key), ifRevision: options.ifRevision });
    return { key: command.key, _text, _result: receiptOf, _command: command };
  }

  protected _prepareQuery<Reply>(query: string, payload: unknown): Prepared<Reply> {
    return { _text: encoded({ kind: this._kind, id: textOf(this._id), query, payload }), _result: (answer) => answer.reply };
  }

  protected async *_events(options: { after?: number }): AsyncIterableIterator<any> {
    checkOptions(options, ["after"]);
    for (let { after = 0 } = options; ; ) {
      const page = await this._caller.perform({ method: "GET", path: `${this._path}/events${search({ after, limit: 1_024 })}`, member: "events" });
      yield* page.events;
      if (!page.more) return;
      // A page is empty if the program's upcasts drop all of its events.
      after = page.events.at(-1)?.revision ?? after + 1;
    }
  }

  protected async _erase(options: SendOptions): Promise<Erased> {
    // Dropping it would erase what the caller has not seen.
    if (options.ifRevision !== undefined && options.ifRevision !== null) throw new TypeError("an erasure takes no ifRevision; nothing was sent");
    checkOptions(options, ["key"]);
    const command = this._command("erase", { key: options.key });
    return this._caller.perform({ method: "DELETE", path: this._path, member: "receipt", fields: keyField(command) }, command);
  }
}

/** All entities of a kind. Call it with an id to get one of them. */
export interface Kind<Item, State, Event> {
  (id: string): Item;
  /** Lists the entities with events, or `limit` of them. `where` is an SQLite expression over id, revision and state: state->>'balance' < 10 */
  entities(options?: _ListOptions): AsyncIterableIterator<Listed<State>>;
  /** As `entities`, with a value in place of each state: members, as "title,free", or an SQLite expression. */
  select<Result = unknown>(value: string, options?: _ListOptions): AsyncIterableIterator<Listed<Result>>;
  /** Counts the entities with events. `sum`, `min`, `max` and `groupBy` each name a member of the state, or are an SQLite expression. A sum beyond 2^53 is an error. */
  aggregate(options?: _Filters & { sum?: string; min?: string; max?: string; groupBy?: string }): Promise<Aggregated>;
  /** All events up to now, after a position or from the oldest one on. */
  events(options?: FeedOptions): AsyncIterableIterator<Event>;
  /** All events and then new ones as they happen, without end. Reconnects if necessary. `after: "now"` skips the existing events. */
  follow(options?: FeedOptions): AsyncIterableIterator<Event>;
}

function kindOf<Item, State, Event>(cluster: Cluster, name: string, entity: new (cluster: Cluster, kind: string, id: string) => Item): Kind<Item, State, Event> {
  const caller = cluster._caller;
  // A list or an aggregate may have to visit every entity.
  const scan = (path: string, member: string) => caller.perform({ method: "GET", path, member, answerMilliseconds: Infinity });
  const filters = (options: _Filters) => Object.fromEntries(_filters.map((name) => [name, filter(name, options[name])]));

  function filter(name: string, value: string | false | undefined): string | undefined {
    // False comes from `isWanted && "…"`.
    if (value === undefined || value === null || value === false) return undefined;
    requireText(name, value);
    return value;
  }

  function feed(after: string | undefined, options: FeedOptions): _Request {
    checkOptions(options, ["after", "types"]);
    const type = [options.types ?? []].flat();
    return { method: "POST", path: `/v1/events/${name}`, body: encoded({ after: after ?? null, type, limit: 1_024 }) };
  }

  async function* select(value: string | undefined, options: _ListOptions = {}): AsyncIterableIterator<Listed<any>> {
    checkOptions(options, [..._filters, "orderBy", "limit"]);
    if (options.orderBy && options.limit === undefined) throw new RangeError("orderBy needs a limit, of at most 1,024");
    let left = within("limit", options.limit ?? Infinity, 0, Infinity);
    for (let after: string | undefined; left > 0; ) {
      const choices = { ...filters(options), select: value, "order-by": options.orderBy, limit: options.orderBy ? left : Math.min(left, 1_024), after };
      const page = await scan(`/v1/entities/${name}${search(choices)}`, "entities");
      yield* page.entities;
      if (page.next === null) return;
      after = page.next;
      left -= page.entities.length;
    }
  }

  async function aggregate(options: _Filters & { sum?: string; min?: string; max?: string; groupBy?: string } = {}): Promise<Aggregated> {
    checkOptions(options, [..._filters, "sum", "min", "max", "groupBy"]);
    const choices = { ...filters(options), sum: options.sum, min: options.min, max: options.max, "group-by": options.groupBy };
    const aggregated = await scan(`/v1/aggregates/${name}${search(choices)}`, "count");
    for (const { sum, key, min, max } of [aggregated, ...(aggregated.groups ?? [])]) {
      if (!Number.isSafeInteger(sum ?? 0)) throw new RangeError(`the sum is about ${sum}, and JavaScript rounds integers beyond 2^53: add up fewer entities`);
      // Beyond 2^63, the node has a floating-point number too.
      const rounded = [key, min, max].find((value) => Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) <= 2 ** 63);
      if (rounded !== undefined) throw new RangeError(`a value is about ${rounded}, and JavaScript rounds integers beyond 2^53`);
    }
    return aggregated;
  }

  async function* events(options: FeedOptions = {}): AsyncIterableIterator<Event> {
    for (let after = options.after; ; ) {
      const page = await caller.perform({ ...feed(after, options), member: "position" });
      after = page.position;
      yield* withPosition(page.events, page.position);
      if (!page.more) return;
    }
  }

  async function* follow(options: FeedOptions = {}): AsyncIterableIterator<Event> {
    let after = options.after;
    for (let hasBegun = false; ; await pause(1_000)) {
      let lines: AsyncIterableIterator<string>;
      try {
        lines = await caller.perform({ ...feed(after, options), fields: { Accept: "text/event-stream" } });
      } catch (error) {
        if (hasBegun && error instanceof NotCommitted) continue;
        throw error;
      }
      hasBegun = true;
      let arrived: any[] = [];
      let position = "";
      for await (const line of lines) {
        if (line.startsWith("data: ")) arrived.push(JSON.parse(line.slice(6)));
        else if (line.startsWith("id: ")) position = line.slice(4);
        else if (line === "" && position) {
          // A batch is complete when its position has arrived. An incomplete one is sent again.
          after = position;
          yield* withPosition(arrived, position);
          arrived = [];
          position = "";
        }
      }
    }
  }

  return Object.assign((id: string) => new entity(cluster, name, id), { entities: (options?: _ListOptions) => select(undefined, options), select, aggregate, events, follow });
}

function withPosition(events: any[], position: string): any[] {
  if (events.length > 0) events[events.length - 1].position = position;
  return events;
}
