// swift-format-ignore-file
// Written by clients/print from the packages' modules: do not edit it.

let typeScriptClient: String = ###"""
// Durable entities over HTTP, for browsers and Node.js 20 and newer; nothing to install:
// tsc --strict --target es2022 --module es2022

// Computes what a limit still allows.

/**
 * Undefined unless the command has a limit that its amount moves towards. Holds that move towards it count too.
 *
 * `figures` is a counter's balance, or a ledger's reply or refusal.
 */
function remainingOf(command: unknown, figures: unknown): number | undefined {
  type _Whole = number | bigint;
  const { by = 0, min, max } = Object(command) as Record<string, _Whole | undefined>;
  const named = (typeof figures === "object" ? Object(figures) : { balance: figures }) as Record<string, _Whole>;
  const { balance, held = 0, available = balance } = named;
  const values = [by < 0 ? min : max, balance, held, available];
  if (!values.every((each) => typeof each === "bigint" || Number.isSafeInteger(each))) return undefined;
  const big = globalThis.BigInt;
  const [limit, now, all, net] = values.map((each) => big(each as _Whole)) as [bigint, bigint, bigint, bigint];
  const room = by < 0 ? now + (net - now - all) / big(2) - limit : limit - now - (net - now + all) / big(2);
  // As with `exactIntegers`, it is a bigint if a number would be rounded.
  return room < 0 ? 0 : Number.isSafeInteger(Number(room)) ? Number(room) : (room as unknown as number);
}

// How a call can fail.
//
// A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once.
// It ends in one of four ways: with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened),
// or OutcomeUnknown (it may have happened: send it again under the error's key).

/** What a node has found under the key of a reservation's settlement. */
interface _PaymentOutcome {
  outcome: "unpaid" | "paid" | "other-call" | "refused";
  id?: string;
}

/** The `error` of an answer. */
export interface ErrorDetails {
  code?: string;
  message?: string;
  requestID?: string;
  refusal?: unknown;
  oldestPosition?: string;
  /** From `events` of one entity: the last revision that is trimmed or erased. Pass it as `after` to go on. */
  resumeAfter?: number;
  /** From `atomic` or `reserve`: the entity that failed. */
  id?: string;
  /** From `atomic`: the position of the command that was refused. */
  index?: number;
  payment?: _PaymentOutcome;
}

/** Any error. `status` is the HTTP status, or 0 if no node answered. */
export class HoldfastError extends Error {
  readonly code: string;
  constructor(
    readonly status: number,
    readonly details: ErrorDetails,
  ) {
    super(details.message ?? `HTTP status ${status}`);
    this.name = new.target.name;
    this.code = details.code ?? "unavailable";
  }

  /** Restores an error from its JSON, or from `{ ...error }`, which another process or a worker has sent. */
  static from(sent: {
    name: string;
    status: number;
    details: ErrorDetails;
    key?: string;
    kind?: string;
    command?: string;
    retryAfterSeconds?: number;
    receipt?: Receipt<unknown>;
    results?: unknown[];
  }): HoldfastError {
    if (sent.receipt) return new Undelivered(sent.status, sent.details, sent.receipt);
    if (sent.results) return new IncompleteBatch(sent.status, sent.details, sent.results);
    if (sent.name === Refused.name) {
      return new Refused(sent.status, sent.details, sent.kind, sent.command, sent.retryAfterSeconds);
    }
    if (sent.name === OutcomeUnknown.name) return new OutcomeUnknown(sent.status, sent.details, sent.key ?? "");
    return new (sent.name === NotCommitted.name ? NotCommitted : HoldfastError)(sent.status, sent.details);
  }
}

/** The entity refused the command, for the reason in `refusal`. Nothing happened. */
export class Refused extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly kind?: string,
    readonly command?: string,
    /** The seconds until the limit resets, if the response says so. A retry after that needs a new key. */
    readonly retryAfterSeconds?: number,
  ) {
    super(status, details);
  }

  get refusal(): unknown {
    return this.details.refusal;
  }

  /** What the limit of a counter or ledger still allows; undefined for any other refusal. */
  get remaining(): number | undefined {
    return remainingOf(this.refusal, this.refusal);
  }
}

/**
 * Whether an entity of this kind has refused this command. If so, `error.refusal` has the command's type of refusal.
 */
export function isRefused<_Kind extends keyof _Refusals, _Name extends keyof _Refusals[_Kind]>(
  error: unknown,
  kind: _Kind,
  command: _Name,
): error is Refused & { readonly refusal: _Refusals[_Kind][_Name] } {
  return error instanceof Refused && error.kind === kind && error.command === command;
}

/**
 * Nothing happened, and nothing will: no node could execute the command in time. Another client may still have sent the
 * same key.
 */
export class NotCommitted extends HoldfastError {}

/**
 * The command may have taken effect, or may do so later. Send it again under `key` to find out; after NO_KEY that is
 * empty.
 */
export class OutcomeUnknown extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly key: string,
  ) {
    super(status, details);
  }
}

/**
 * The command took effect, and has its `receipt`. But a receiver has refused one of its transfers or messages. This is
 * final: nothing is refunded. A retry under the same key throws it again, except that of a `reserve` block.
 */
export class Undelivered extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly receipt: Receipt<unknown>,
  ) {
    super(status, details);
  }
}

/**
 * Some requests of a batch have neither a result nor a refusal. `status` and `code` are those of the first. `results`
 * has each request's result or error. To retry, pass the same prepared requests again.
 */
export class IncompleteBatch extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly results: unknown[],
  ) {
    super(status, details);
  }
}

// What calls return.

/** A method may send another command than its own. A refusal names the one that was called. */
type _CommandName = string | { called: string; sent: string };

interface _Command {
  readonly kind: string;
  readonly id: string;
  readonly name: string;
  readonly key: string | undefined;
  /** Whether the caller chose the key. */
  readonly hasOwnKey?: boolean;
  /** Whether its key may have been sent without this object's knowledge. */
  isHandedOver?: boolean;
  /** When this object was first sent, in seconds since 1970. */
  sentAt?: number;
  mayHaveHappened: boolean;
}

/** Proof that a command took effect: it is on the disks of a majority. */
export interface Receipt<Reply> {
  reply: Reply;
  shard: string;
  index: number;
  term: number;
  revision: number;
  /**
   * True if the key was used before, perhaps by a retry within this call: this is the first answer, and nothing
   * happened again.
   */
  replayed?: boolean;
  /** After `waitSeconds: 0`: why the command's messages and effects have not ended yet. */
  unfinished?: string;
  /** What the command's limit still allows, if it has one. */
  remaining?: number;
  /** The seconds until the entity's window ends, rounded up, if one is running. */
  expiresIn?: number;
}

/** A node's answer to a command. That to a query has only the reply. */
interface _Replied {
  reply: unknown;
  receipt: Erased["receipt"];
  id?: string;
  expiresIn?: number;
  unfinished?: string;
  undelivered?: boolean;
}

/** A command or query for a batch. A command has its key already, so it takes effect once, however often it is sent. */
export interface Prepared<Result> {
  readonly key?: string;
  readonly _text: string;
  readonly _result: (answer: _Replied, isReplayed: boolean) => Result;
  readonly _command?: _Command;
  readonly _hasTransfers?: boolean;
}

/** An entity's state after `revision` events. */
export interface Snapshot<State> {
  state: State;
  revision: number;
}

/** An entity in a list. */
export interface Listed<State> {
  id: string;
  revision: number;
  state: State;
}

/**
 * An event in a kind's feed. The last one of each batch has a position: store it when everything up to there is
 * processed, and continue `after` it.
 */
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

/** An event of one entity. That of a counter has its `cause` (add, set or expire) and the `balance` after it. */
export type Recorded<Event> = Event extends unknown
  ? Omit<Event, "id" | "shard" | "position"> & { cause?: string; balance?: number }
  : never;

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
  /** The data is gone from every node only if this is empty. Otherwise do not erase again. */
  pending: Array<{ node: number; reason: string }>;
  /** Set if nodes are pending: says how to wait for them. */
  advice?: string;
}

// The options of a client and of its calls.

export interface ClusterOptions {
  token?: string;
  /** The time-out for a call with all its attempts. By default 30,000, and its wait behind calls that get answers. */
  timeoutMilliseconds?: number;
  /** The most requests in one part of a batch; 1,000 by default. */
  batchCountMax?: number;
  /** The most bytes in one part of a batch; 1 MiB by default. */
  batchBytesMax?: number;
  /** For each node; by default 128, and 512 for all. Further calls wait for their turn. */
  connectionsMax?: number;
  /** Read integers beyond 2^53 as `bigint`, although their type says `number`. By default they throw. */
  exactIntegers?: boolean;
  /**
   * The default is "node:http" in Node.js 20.16 and newer, and "fetch" elsewhere. "fetch" takes much more CPU time in
   * Node.js. Choose it if you depend on something that configures or observes `fetch`, such as a proxy or a mock.
   */
  transport?: "fetch" | "node:http";
}

interface _CallOptions {
  /** Ends the call with the signal's reason, or with OutcomeUnknown if a single command may have taken effect. */
  signal?: globalThis.AbortSignal | null;
}

/**
 * As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried.
 */
export const NO_KEY = "\0no key";

export interface SendOptions extends _CallOptions {
  /** The Idempotency-Key, or NO_KEY; by default generated for each call. */
  key?: string;
  /** Only execute the command if the entity has this revision. */
  ifRevision?: number;
  /** Wait up to so many seconds, at most 60, for the command's messages and effects; 10 for a ledger's `also`. */
  waitSeconds?: number;
}

interface _BatchOptions extends _CallOptions {
  /** Each part waits up to so many seconds, at most 60, for the end of its commands' messages and effects. */
  waitSeconds?: number;
}

/** A batch waits as a whole. */
type _PrepareOptions = SendOptions & { waitSeconds?: undefined };

interface _ParameterOptions {
  /** The values of the expressions' named parameters, such as `{ limit: 10 }` for "balance < :limit". */
  params?: Record<string, unknown>;
}

type _ListOptions = _Filters &
  _ParameterOptions &
  _CallOptions & {
    /** As "balance desc"; needs a limit of at most 1,024. */
    orderBy?: string;
    limit?: number;
  };

type _AggregateOptions = _Filters &
  _ParameterOptions &
  _CallOptions & { sum?: string; min?: string; max?: string; groupBy?: string };

export interface AskOptions extends _CallOptions {
  /** Ask one replica, which may be a moment behind. */
  isLocal?: boolean;
}

export interface FeedOptions extends _CallOptions {
  /** A position; by default the feed begins with the oldest event. */
  after?: string;
  types?: string[];
}

// Checks the caller's arguments.
//
// A default applies only where the caller has left something out on purpose. A value that has gone missing is an error.

function within(name: string, value: number, least: number, most: number): number {
  // A comparison would convert these to numbers, such as 0 for an empty string.
  const isNoNumber = typeof value === "boolean" || (value as unknown) instanceof Date || `${value}`.trim() === "";
  if (isNoNumber || !(value >= least && value <= most)) {
    throw new RangeError(`${name} must be from ${least} to ${most}, not ${value || JSON.stringify(`${value}`)}`);
  }
  return Number(value);
}

/** Throws the error that a node gives for a missing field, so that a caller handles both in one way. */
function required<_Value>(name: string, value: _Value): _Value {
  if (value !== undefined && value !== null) return value;
  throw new HoldfastError(400, { code: "malformed", message: `${name} is ${value}; nothing was sent` });
}

/** The body of a message without required fields. Any other value is a misplaced option. */
function optionalBody(body: unknown): unknown {
  if (body === null || isRecord(body)) return body ?? {};
  throw new HoldfastError(400, { code: "malformed", message: `the body is an object, not ${body}; nothing was sent` });
}

/** Whether it has only fields, unlike a Date, a Map or a promise. */
function isRecord(value: unknown): value is Record<string, unknown> {
  return /^\[object (Object|Module)\]$/.test(Object.prototype.toString.call(value));
}

/** Throws for an option that the call would drop. */
function checkOptions(options: unknown, known: readonly string[]): void {
  // False comes from `isWanted && { … }`.
  if (options === false) return;
  const place = () => (known.length > 0 ? `here, where the call takes ${known.join(", ")}` : "in an argument too many");
  if (!isRecord(options)) {
    const type = Object.prototype.toString.call(options).slice(8, -1);
    throw new TypeError(`a ${type} would have no effect ${place()}; nothing was sent. Pass one object`);
  }
  for (const name in options) {
    if (options[name] === undefined || known.includes(name)) continue;
    const advice = name === "at" ? ". To read an earlier state, use state({ at })" : "";
    throw new TypeError(`“${name}” would have no effect ${place()}; nothing was sent${advice}`);
  }
}

/** JavaScript ignores the arguments after a function's last parameter. */
function checkSurplus(surplus: unknown[]): void {
  for (const each of surplus) if (each !== undefined) checkOptions(each, []);
}

/** A function with one parameter can be the callback of `map`, which also passes an index and the collection. */
function withoutIndex(surplus: unknown[]): unknown[] {
  const isCollection = surplus.length === 2 && globalThis.Symbol.iterator in Object(surplus[1]);
  return isCollection || typeof surplus[0] === "number" ? [] : surplus;
}

/** A value without a text of its own must not become an id or key like "undefined", which such calls would share. */
function requireText(name: string, value: unknown): void {
  if (typeof value === "string") return;
  if (typeof value === "function" || /^(undefined|null|NaN|Invalid Date|\[object .*\])$/.test(`${value}`)) {
    throw new TypeError(`${name} is a text, not ${value}`);
  }
}

function keyField(command: _Command): Record<string, string> {
  if (command.key === undefined) return {};
  // In HTTP, the white space around a value is no part of it.
  const key = `${command.key}`.trim();
  if (/^$|\p{Cc}/u.test(key)) {
    throw new RangeError(`the key ${JSON.stringify(key)} is empty, or has a control character`);
  }
  return { "Idempotency-Key": key };
}

function tokenField(token: string | undefined): Record<string, string> {
  const text = `${token || ""}`.trim();
  // The error of `fetch` would show the token.
  if (/[^ -~]/.test(text)) {
    throw new TypeError("the token has a control character, or one that is not ASCII: pass one token, on one line");
  }
  return text ? { Authorization: `Bearer ${text}` } : {};
}

const randomWords = new globalThis.Uint32Array(4);

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
const randomHex = () =>
  crypto.getRandomValues(randomWords).reduce((text, word) => text + word.toString(16).padStart(8, "0"), "");

function search(choices: Record<string, string | number | undefined>): string {
  let text = "";
  for (const [name, value] of Object.entries(choices)) {
    // An empty text stands for an absent option. A tag is always sent, because without it all customers are selected.
    if (value === undefined || (`${value}` === "" && name !== "tag")) continue;
    text += `${text ? "&" : "?"}${name}=${encodeURIComponent(value)}`;
  }
  return text;
}

// Writes and reads JSON, which lacks some values of JavaScript and has larger integers.

/** For JSON, in which an object has the form that its `toJSON` gives it. */
const textOf = (value: unknown) => (value === undefined || typeof value === "object" ? value : `${value}`);

/** Whether null means the same. Not so for a built-in limit with the wrong sign, and every hold runs out. */
function isNoLimit(name: string, value: unknown): boolean {
  if (value === Infinity) return name !== "min" && name !== "releaseIn";
  return value === -Infinity && !["max", "expiresIn", "releaseIn"].includes(name);
}

/** Refuses the values whose meaning `JSON.stringify` would change. An infinite member is sent as null: no limit. */
function encoded(document: unknown): string {
  // A large integer passes through `JSON` as a text, after a random mark that no real text has.
  let mark = "";
  const text = JSON.stringify(document, function (this: Record<string, unknown>, name: string, value: unknown) {
    if (typeof value === "string" || value === undefined || Number.isSafeInteger(value)) return value;
    if (typeof value === "bigint") {
      mark ||= randomHex();
      return `${mark}${value}`;
    }
    // Beyond 2^63, a node has a floating-point number too.
    if (Number.isInteger(value) && Math.abs(Number(value)) <= 2 ** 63) {
      throw new RangeError(`“${name}” is beyond 2^53, and so may be rounded: pass a bigint; nothing was sent`);
    }
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isLost =
      ["function", "symbol"].includes(typeof value) ||
      (type === "Number" && !Number.isFinite(Number(value)) && (Array.isArray(this) || !isNoLimit(name, value))) ||
      (value === null && this[name] instanceof Date) ||
      (type === "Map" && (value as { size: number }).size > 0) ||
      ["BigInt", "Set", "Promise"].includes(type);
    if (isLost)
      throw new RangeError(
        `JSON has no form for the value of “${name}”, ${globalThis.String(this[name])}; nothing was sent`,
      );
    return value;
  });
  return mark ? text.replace(new globalThis.RegExp(`"${mark}(-?\\d+)"`, "g"), "$1") : text;
}

/** The values of named parameters. Here null cannot stand for an infinite number, as nothing is less than null. */
function encodedParams(params: Record<string, unknown> | undefined): string | undefined {
  const values = Object.entries(params ?? {}).map(([name, value]) => {
    if (value === Infinity || value === -Infinity) {
      throw new RangeError(`JSON has no form for the value of “${name}”, ${value}; nothing was sent`);
    }
    return [name, value instanceof Uint8Array ? btoa(globalThis.String.fromCharCode(...value)) : value];
  });
  return values.length > 0 ? encoded(Object.fromEntries(values)) : undefined;
}

/** The documents that may have a bigint. */
const largeDocuments = new globalThis.WeakSet<object>();

/** An integer that JavaScript cannot tell from its neighbours becomes a bigint. */
function decoded<Result>(text: string): Result {
  // Looking at each value is slow, and 2^53 has 16 digits, of which the first is 9.
  if (!/[:,[]\s*-?(9|\d\d)\d{15}/.test(text)) return JSON.parse(text);
  const document = decodedExactly<Result>(text);
  largeDocuments.add(document as object);
  return document;
}

/** The error for a part of a decoded document that has a bigint, which only a client with `exactIntegers` expects. */
function inexactError(document: object, part: unknown, isCommand: boolean): HoldfastError | undefined {
  const find = (value: unknown): unknown =>
    typeof value === "bigint"
      ? value
      : Object.values(typeof value === "object" ? (value ?? {}) : {})
          .map(find)
          .find(Boolean);
  const large = largeDocuments.has(document) && find(part);
  if (!large) return undefined;
  const subject = isCommand ? "the command took effect, but its reply" : "the response";
  const message = `${subject} has the integer ${large}, which JavaScript would round: set exactIntegers`;
  return new HoldfastError(200, { code: "inexact-integer", message });
}

/** In Node.js 20, `JSON.parse` does not show a number's digits. So they pass through it as in `encoded`. */
function decodedExactly<Result>(text: string): Result {
  const mark = randomHex();
  const textOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;
  const isLarge = (token: string) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
  const marked = text.replace(textOrNumber, (token) => (isLarge(token) ? `"${mark}${token}"` : token));
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(mark) ? globalThis.BigInt(value.slice(mark.length)) : value,
  );
}

// Generates idempotency keys, in the form `auto~SECONDS-RANDOM`.

/** A shard remembers a key that begins with this mark for only ten minutes. */
const keyMark = "auto~";
const keySeconds = 600;
const generatedKey = /^\s*auto~(\d+)/;
const keyExpired =
  "this generated key is more than ten minutes old, and the shard does not know it. The command was not sent again, " +
  "because its first attempt may have taken effect. Look at the entity's history. For retries after that long, " +
  "choose the key yourself";

const newKey = () => `${keyMark}${Math.floor(Date.now() / 1_000)}-${randomHex().slice(0, 20)}`;

/** The same generated keys give the same result in any order. It is as old as the oldest of them. */
function combinedKey(keys: string[]): string {
  const big = globalThis.BigInt;
  const parts = keys.map((key) => key.slice(keyMark.length).split("-"));
  const seconds = parts.length > 0 ? Math.min(...parts.map(([each]) => Number(each))) : 0;
  return `${keyMark}${seconds}-${parts.reduce((sum, [, each]) => sum + big(`0x${each}`), big(0)).toString(16)}`;
}

/** Whether the command may have been sent before, under a generated key that the shard no longer has to know. */
function mayBeForgotten(command: _Command): boolean {
  if (!(command.isHandedOver || command.mayHaveHappened)) return false;
  const seconds = generatedKey.exec(`${command.key}`)?.[1];
  const began = (command.isHandedOver ? undefined : command.sentAt) ?? Number(seconds);
  return seconds !== undefined && Date.now() / 1_000 - began > keySeconds;
}

// The clock, pauses and abort signals.

const now = () => performance.now();

/** Ends early if a signal is aborted. */
function pause(milliseconds: number, signal?: _CallOptions["signal"]): Promise<void> {
  return new Promise((resume) => {
    const end = () => {
      clearTimeout(timer);
      stopListening();
      resume();
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : milliseconds);
    const stopListening = onAbort(signal, end);
  });
}

// Node.js warns of more than ten listeners, so the calls that share a signal share one.
const abortActions = new globalThis.WeakMap<object, globalThis.Set<() => void>>();

/** Returns a function that stops listening. */
function onAbort(signal: _CallOptions["signal"], action: () => void): () => void {
  if (!signal) return () => {};
  const actions = abortActions.get(signal) ?? new globalThis.Set();
  if (!abortActions.has(signal)) {
    abortActions.set(signal, actions);
    signal.addEventListener("abort", () => {
      for (const each of actions) each();
    });
  }
  actions.add(action);
  return () => actions.delete(action);
}

// Bounds the requests that are under way to one node, and so its connections.

// A timer with a longer delay would fire at once.
const delayMillisecondsMax = 2 ** 31 - 1;

// Reservations that hold credit go first, as their holds run out. A call is slow once it has made room for others.
const priorities = ["urgent", "slow", "normal"] as const;
type _Priority = (typeof priorities)[number];

/** A request's place in a queue. */
class _Place {
  constructor(
    private readonly queue: _Queue,
    private readonly priority: _Priority,
  ) {}

  get isAdmitted(): boolean {
    return this.queue[this.priority].admitted.has(this);
  }

  /** Whether it should be given up if its answer is slow. */
  get isWanted(): boolean {
    const { urgent, normal } = this.queue;
    return this.priority !== "slow" && this.isAdmitted && urgent.waiting.size + normal.waiting.size > 0;
  }

  /** Spares most requests the preparations for a wait. */
  enterIfFree(): boolean {
    const { queue, priority } = this;
    const isFree = priority !== "slow" && queue.count("waiting") === 0 && queue.count("admitted") < queue.size;
    if (isFree) queue[priority].admitted.add(this);
    return isFree;
  }

  /** Waits until it is admitted, the time is up or the signal is aborted. It keeps its position for a further wait. */
  async enter(milliseconds: number, signal: _CallOptions["signal"]): Promise<void> {
    if (signal?.aborted) return;
    let end = () => {};
    const turn = new Promise<void>((resume) => {
      end = resume;
    });
    this.queue[this.priority].waiting.set(this, end);
    this.queue.admit();
    if (this.isAdmitted) return;
    const timer = setTimeout(end, Math.min(Math.max(milliseconds, 0), delayMillisecondsMax));
    const stopListening = onAbort(signal, end);
    await turn;
    clearTimeout(timer);
    stopListening();
    // `fetch` has not put the last request's connection back yet, and would open another.
    await new Promise((resume) => setTimeout(resume, 0));
  }

  /** Can be repeated. */
  leave(): void {
    this.queue[this.priority].waiting.delete(this);
    this.queue[this.priority].admitted.delete(this);
    if (this.queue.count("waiting") > 0) this.queue.admit();
  }
}

const noPlaces = () => ({
  admitted: new globalThis.Set<_Place>(),
  waiting: new globalThis.Map<_Place, () => void>(),
});

/** Slow calls get at most half of the places, so that those to a failed shard leave room for others. */
class _Queue {
  readonly urgent = noPlaces();
  readonly slow = noPlaces();
  readonly normal = noPlaces();

  constructor(readonly size: number) {}

  count(which: "admitted" | "waiting"): number {
    return this.urgent[which].size + this.slow[which].size + this.normal[which].size;
  }

  admit(): void {
    for (const priority of priorities) {
      const { admitted, waiting } = this[priority];
      const share = priority === "slow" ? Math.max(1, Math.floor(this.size / 2)) : this.size;
      for (const [place, onAdmission] of waiting) {
        if (admitted.size >= share || this.count("admitted") >= this.size) break;
        waiting.delete(place);
        admitted.add(place);
        onAdmission();
      }
    }
  }
}

/** How a client's calls get their final answers. It tells a busy cluster from a failed shard. */
class _Progress {
  /** An answer is not slow before this time: four times the moving average. */
  slowMilliseconds = 0;
  private anyAnsweredAt = -Infinity;
  private slowAnsweredAt = -Infinity;

  /** Answers to other calls do not bring a slow one's turn nearer. */
  answeredAt(isSlow: boolean): number {
    return isSlow ? this.slowAnsweredAt : this.anyAnsweredAt;
  }

  /** `began` is undefined for a request whose time says nothing about others. */
  noteAnswer(isSlow: boolean, began: number | undefined): void {
    this.anyAnsweredAt = now();
    if (isSlow) this.slowAnsweredAt = now();
    if (began !== undefined) this.slowMilliseconds += (4 * (now() - began) - this.slowMilliseconds) / 16;
  }
}

// Sends one HTTP request and receives its response, with `node:http` or with `fetch`.

// A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
const idleMilliseconds = 30_000;

interface _Outgoing {
  method: string;
  path: string;
  body: string | undefined;
  headers: Record<string, string>;
  /** Whether it asks for an event stream. */
  wantsStream: boolean;
}

interface _Incoming {
  status: number;
  /** Takes the name in lower case. */
  header(name: string): string | null | undefined;
  text: string;
  /** For an event stream that is still open: returns its next bytes. */
  read?: () => Promise<{ done?: boolean; value?: Uint8Array }>;
}

interface _Exchange {
  /** If it fails, the error's `cause` says why, in the terms of Node.js. */
  incoming: Promise<_Incoming>;
  abort(): void;
  /** Called after a failure. Throws if the request itself is invalid. */
  validate?(): void;
  /** Whether it was aborted before it had a connection. */
  isUnsent?: boolean;
}

function isEventStream(outgoing: _Outgoing, { status, header }: _Incoming): boolean {
  return outgoing.wantsStream && status === 200 && (header("content-type") ?? "").startsWith("text/event-stream");
}

function exchangeWithFetch(url: string, outgoing: _Outgoing): _Exchange {
  const { method, body, headers } = outgoing;
  // Some frameworks replace `fetch` by one that caches.
  const options = { method, body, headers, redirect: "manual", cache: "no-store" } as const;
  const controller = new AbortController();
  const receive = async () => {
    const response = await fetch(url + outgoing.path, { ...options, signal: controller.signal });
    const incoming: _Incoming = { status: response.status, header: (name) => response.headers.get(name), text: "" };
    if (!isEventStream(outgoing, incoming)) return { ...incoming, text: await response.text() };
    const reader = response.body?.getReader();
    return { ...incoming, read: async () => reader?.read() ?? { done: true } };
  };
  return { incoming: receive(), abort: () => controller.abort(), validate: () => void new Request(url, options) };
}

// What is used of Node.js. The client must compile without its type declarations.
interface _NodeSocket {
  readyState: string;
  connecting: boolean;
  on(event: string, listener: () => void): void;
  ref(): void;
  unref(): void;
  destroy(): void;
}
interface _NodeAgent {
  createConnection(options: object): _NodeSocket;
  addRequest(request: _NodeRequest, options: { host: string }): void;
}
interface _NodeResponse {
  statusCode: number;
  headers: Record<string, string | undefined>;
  on(event: string, listener: (chunk: Uint8Array) => void): void;
  iterator(): { next(): Promise<{ done?: boolean; value?: Uint8Array }> };
}
interface _NodeRequest {
  socket: _NodeSocket | null;
  onSocket(socket: _NodeSocket): void;
  on(event: "error", listener: (cause: unknown) => void): void;
  on(event: "response", listener: (response: _NodeResponse) => void): void;
  end(body: string | undefined): void;
  destroy(): void;
}
type _NodeHTTP = Record<"Agent", new (options: object) => _NodeAgent> & { request(options: object): _NodeRequest };
interface _NodeDNS {
  lookup(host: string, options: object, done: (error: unknown, found?: Array<{ address: string }>) => void): void;
}

const runtime = globalThis as unknown as {
  process?: { release?: { name?: string }; getBuiltinModule?(name: string): unknown };
  navigator?: { userAgent?: string };
} & Record<"Buffer", { concat(chunks: Uint8Array[]): Uint8Array }>;

/** Other runtimes imitate Node.js, but have their own user agent, and `fetch` is their native transport. */
function defaultTransport(): "node:http" | "fetch" {
  const isNode = runtime.process?.release?.name === "node" && /^Node/.test(runtime.navigator?.userAgent ?? "Node");
  return isNode ? "node:http" : "fetch";
}

/** Unlike an import, this does not trouble a bundler for browsers. Node.js has it since 20.16. */
const builtInModule = (name: string) => runtime.process?.getBuiltinModule?.(name);

interface _Connection {
  socket: _NodeSocket;
  host: string;
  /** Undefined while a request uses it. */
  idleSince: number | undefined;
}

/** The connections of `node:http` to one node. Idle ones do not keep the process alive. */
class _Connections {
  // All clients share them, as with `fetch`, so that a program that drops its clients does not run out of files.
  private static readonly byURL = new globalThis.Map<string, _Connections>();
  // They lead to the requests' headers, so a logger must not see them.
  readonly #idle: _Connection[] = [];
  readonly #agent: _NodeAgent;
  readonly #http: _NodeHTTP;
  private readonly host: string;
  private readonly hostname: string;
  private readonly port: number;
  private readonly prefix: string;

  private constructor(url: URL, http: _NodeHTTP) {
    this.#http = http;
    this.#agent = new http.Agent({ keepAlive: true });
    // The agent's own pool takes much CPU time. So it is replaced, through the same method and event as in the agents
    // for proxies: a request takes a socket with `onSocket`, and returns it with `free`.
    this.#agent.addRequest = (request, { host }) => request.onSocket(this.take(host));
    this.host = url.host;
    this.hostname = url.hostname.replace(/^\[|\]$/g, "");
    this.port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
    this.prefix = url.pathname.replace(/\/+$/, "");
  }

  /** Returns undefined in a runtime without `node:http`. */
  static to(url: URL): _Connections | undefined {
    const http = builtInModule(url.protocol === "https:" ? "node:https" : "node:http") as _NodeHTTP | undefined;
    if (http && !_Connections.byURL.has(url.href)) _Connections.byURL.set(url.href, new _Connections(url, http));
    return http && _Connections.byURL.get(url.href);
  }

  private take(host: string): _NodeSocket {
    for (let idle = this.#idle.pop(); idle; idle = this.#idle.pop()) {
      const isFresh = now() < (idle.idleSince ?? 0) + idleMilliseconds;
      if (isFresh && idle.host === host && idle.socket.readyState === "open") {
        idle.idleSince = undefined;
        idle.socket.ref();
        return idle.socket;
      }
      idle.socket.destroy();
    }
    return this.connect(host);
  }

  private connect(host: string): _NodeSocket {
    // TLS does not allow an IP address as the server's name.
    const servername = /^[\d.]+$|:/.test(this.hostname) ? "" : this.hostname;
    const socket = this.#agent.createConnection({ host, port: this.port, servername, noDelay: true });
    const connection: _Connection = { socket, host, idleSince: undefined };
    socket.on("free", () => {
      if (socket.readyState !== "open") return socket.destroy();
      socket.unref();
      connection.idleSince = now();
      this.#idle.push(connection);
    });
    // Bytes that no request has asked for must not become the response to the next one.
    socket.on("data", () => connection.idleSince === undefined || socket.destroy());
    // A request gets the errors of its connection, and those of an idle one only close it.
    socket.on("error", () => {});
    return socket;
  }

  /** With an `address`, the name stays that of the request and of the certificate. Throws for an invalid request. */
  exchange(outgoing: _Outgoing, address: string | undefined): _Exchange {
    const request = this.#http.request({
      agent: this.#agent,
      host: address ?? this.hostname,
      port: this.port,
      method: outgoing.method,
      path: this.prefix + outgoing.path,
      // A list would be cheaper, but tracing tools take it for an object, and would lose the key.
      headers: { host: this.host, "user-agent": "holdfast-node", ...outgoing.headers },
    });
    let fail = (_cause: unknown) => {};
    const incoming = new Promise<_Incoming>((resolve, reject) => {
      fail = (cause) => reject(new Error("the request failed", { cause }));
      request.on("error", fail);
      request.on("response", (response) => {
        const received: _Incoming = { status: response.statusCode, header: (name) => response.headers[name], text: "" };
        response.on("error", fail);
        if (isEventStream(outgoing, received)) {
          const chunks = response.iterator();
          return resolve({ ...received, read: () => chunks.next() });
        }
        const chunks: Uint8Array[] = [];
        response.on("data", (chunk) => chunks.push(chunk));
        response.on("end", () => {
          received.text = `${chunks.length === 1 ? chunks[0] : runtime.Buffer.concat(chunks)}`;
          resolve(received);
        });
      });
    });
    request.end(outgoing.body);
    const exchange: _Exchange = {
      incoming,
      abort() {
        exchange.isUnsent ??= request.socket?.connecting ?? true;
        fail({ message: "the request was aborted" });
        request.destroy();
      },
    };
    return exchange;
  }

  /** Those of the node's name; none if it cannot be resolved. */
  addresses(): Promise<string[]> {
    return new Promise((resolve) => {
      (builtInModule("node:dns") as _NodeDNS).lookup(this.hostname, { all: true }, (_error, found) =>
        resolve([...new globalThis.Set(found?.map((each) => each.address))]),
      );
    });
  }

  closeIdle(): void {
    for (const { socket } of this.#idle.splice(0)) socket.destroy();
  }
}

// One request to one node: when it is given up, and what its answer means.

// A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
const answerMilliseconds = 12_000;
const silenceMilliseconds = 45_000;
// After so long without an answer, the node is asked whether it is ready. It has as long again to say so.
const patienceMilliseconds = 500;
const streamPatienceMilliseconds = 2_000;
// After so many ticks without an answer, a request makes room for those that wait for a connection.
const slowTicks = 10;

// When a connection breaks, a browser sends the request again by itself. So any answer may be that of a second attempt.
const isBrowser = "document" in globalThis || "importScripts" in globalThis;

/** What Node.js says about a failed request. */
interface _Cause {
  code?: string;
  syscall?: string;
  message?: string;
  errors?: _Cause[];
}

interface _Request extends _CallOptions {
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
  /** Whether its reservation may hold credit already. */
  isUrgent?: boolean;
}

interface _Answer extends _Incoming {
  /** The lines of an event stream that is still open. */
  lines?: AsyncIterableIterator<string>;
}

/** How one attempt failed. An error without a code does not say what happened. */
class _Failure {
  readonly isTemporary: boolean;
  readonly mayHaveHappened: boolean;
  /** Other errors say nothing about earlier attempts. */
  readonly answersKey: boolean;

  constructor(
    readonly status: number,
    readonly details: ErrorDetails,
    isSent = true,
    readonly retryAfter?: number,
  ) {
    const isDoubtful =
      status === 504 ||
      [undefined, "session-expired", "already-acknowledged", "unreadable-reply"].includes(details.code);
    this.isTemporary = [0, 429, 502, 503, 504].includes(status);
    this.mayHaveHappened = isSent && (isDoubtful || (isBrowser && this.isTemporary));
    this.answersKey = ["refused", "revision-mismatch", "request-id-conflict", "erased"].includes(details.code ?? "");
  }
}

/** What a client knows about a node. */
class _Node {
  avoidedUntil = 0;
  /** What its last check said. */
  isReady = true;
  /** Since when it owes an answer to a check; infinite if it owes none. */
  askedSince = Infinity;
  /** When its last check ended; infinite while one is under way. */
  checkedAt = -Infinity;
  /** Where to connect, after another address of the URL's name was silent. */
  address: string | undefined;
  needsAddress = false;

  /** Without `connections`, requests go through `fetch`. */
  constructor(
    readonly url: string,
    readonly queue: _Queue,
    readonly connections?: _Connections,
  ) {}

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

/** What an attempt needs from its client. */
interface _AttemptContext {
  readonly nodes: _Node[];
  readonly fields: Record<string, string>;
  readonly patience: number;
  readonly progress: _Progress;
  checkSoon(node: _Node, interval: number): void;
}

/** One request to one node. */
class _Attempt {
  readonly began = now();
  isUntrusted = false;
  /** Why this client has given the attempt up. */
  reason: string | undefined;
  place: _Place | undefined;
  /** Whether it makes room by being sent again later. Otherwise it keeps its connection, beyond the bound. */
  mayGiveWay = false;
  hasGivenWay = false;
  address: string | undefined;
  private ticks = 0;
  private current: _Exchange | undefined;
  private end: number;
  private quietSince = this.began;
  private wasLost = false;

  constructor(
    private readonly caller: _AttemptContext,
    readonly node: _Node,
    milliseconds: number,
    private patience: number,
    private readonly signal?: _CallOptions["signal"],
  ) {
    this.end = this.began + milliseconds;
    this.address = node.address;
  }

  private get tick(): number {
    return Math.max(10, this.caller.patience / 5);
  }

  async exchange(request: _Request): Promise<_Answer | _Failure> {
    const { method, path, body } = request;
    const headers = { ...this.caller.fields, ...request.fields };
    const outgoing = { method, path, body, headers, wantsStream: !request.member };
    this.current =
      this.node.connections?.exchange(outgoing, this.address) ?? exchangeWithFetch(this.node.url, outgoing);
    try {
      const incoming = await this.watched(this.current.incoming);
      return incoming.read ? { ...incoming, lines: this.lines(incoming.read) } : incoming;
    } catch (error) {
      this.current.validate?.();
      return this.failure(error);
    }
  }

  /** Only Node.js says why a request failed. Without that, it may have been sent. */
  private failure(error: unknown): _Failure {
    const outer = (error as { cause?: _Cause } | undefined)?.cause;
    const cause = outer?.errors?.[0] ?? outer;
    const code = `${cause?.code}`;
    this.isUntrusted =
      /cert|^unable_to_verify_leaf_signature$|^invalid_(ca|purpose)$/i.test(code) && !code.includes("ALERT");
    const isUnconnected =
      ["connect", "getaddrinfo"].includes(cause?.syscall ?? "") ||
      ["ECONNREFUSED", "ENOTFOUND", "UND_ERR_CONNECT_TIMEOUT"].includes(code);
    const reason = `${this.reason ?? (cause?.message || cause?.code || error)}`.trim();
    const isTLS = this.isUntrusted || /^err_(ssl|tls)_/i.test(code) || reason.includes("SSL routines");
    const message = `${this.node.url}: ${isTLS ? tlsFailure(code, reason, this.isUntrusted) : reason}`;
    return new _Failure(0, { message }, !isUnconnected && !this.isUntrusted && !this.current?.isUnsent);
  }

  private async watched<Result>(step: Promise<Result>): Promise<Result> {
    const timer = setInterval(() => this.watch(), this.tick);
    const stopListening = onAbort(this.signal, () => this.current?.abort());
    if (this.signal?.aborted) this.current?.abort();
    try {
      return await step;
    } finally {
      clearInterval(timer);
      stopListening();
    }
  }

  /** Gives up if the time is up, or if the node is down while another is well. A slow answer alone is no reason. */
  private watch(): void {
    const isQuiet = now() >= this.quietSince + this.patience;
    const isLate = now() >= this.end;
    const isLost =
      isLate || (isQuiet && this.node.isDown(this.patience) && this.caller.nodes.some((node) => node.isWell));
    // If this process was stalled, an answer may be waiting. So it takes two ticks in a row.
    if (isLost && this.wasLost) {
      this.reason = isLate ? "timed out" : this.node.isReady ? "it does not respond" : "it is not ready";
      this.current?.abort();
      return;
    }
    this.wasLost = isLost;
    if (!isLate) this.makeRoomIfSlow();
    if (!isQuiet) return;
    for (const node of this.node.isDown(this.patience / 2) ? this.caller.nodes : [this.node]) {
      this.caller.checkSoon(node, this.patience);
    }
  }

  private makeRoomIfSlow(): void {
    // Time in which this process was stalled has no ticks.
    const milliseconds = Math.max(slowTicks * this.tick, this.caller.progress.slowMilliseconds);
    const isSlow = ++this.ticks >= slowTicks && now() >= this.began + milliseconds;
    if (!isSlow || !this.place?.isWanted) return;
    this.place.leave();
    if (!this.mayGiveWay) return;
    this.hasGivenWay = true;
    this.reason = "its response was slow, and other calls needed the connection";
    this.current?.abort();
  }

  /** Complete lines, until the connection is lost or silent. */
  private async *lines(read: () => Promise<{ done?: boolean; value?: Uint8Array }>): AsyncIterableIterator<string> {
    const decoder = new TextDecoder();
    this.patience = Math.max(this.patience, streamPatienceMilliseconds);
    try {
      for (let rest = ""; ; ) {
        this.quietSince = now();
        this.end = this.quietSince + silenceMilliseconds;
        this.wasLost = false;
        const chunk = await this.watched(read()).catch(() => undefined);
        if (!chunk || chunk.done) return;
        const lines = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
        rest = lines.pop() ?? "";
        yield* lines;
      }
    } finally {
      this.current?.abort();
    }
  }
}

function tlsFailure(code: string, reason: string, isUntrusted: boolean): string {
  const words = `${code} ${reason}`.toLowerCase().replace(/_/g, " ");
  let advice = "";
  if (isUntrusted && /expired|not yet valid/.test(words)) {
    advice = ". Renew the server's certificate, or correct this machine's clock";
  } else if (isUntrusted) {
    advice = ". Check the host's name, and name your CA in NODE_EXTRA_CA_CERTS";
  } else if (/alert.*(certificate|unknown ca)/.test(words)) {
    advice = ". The server requires a client certificate, and has not got one that it accepts";
  } else if (/wrong version number|packet length too long/.test(words)) {
    advice = ". Check that this port serves HTTPS";
  }
  return `TLS failed: ${reason}${advice}`;
}

/** A node's document. Its error, and anything from a proxy, is a `_Failure`. */
function documentOf({ status, header, text }: _Answer, member: string | undefined): object {
  const isSuccess = status === 200 || status === 202;
  let document: { error?: ErrorDetails; [member: string]: unknown } | undefined;
  try {
    document = decoded(text);
  } catch {
    // It is not from a node.
  }
  if (isSuccess && member && document?.[member] !== undefined) {
    if (header("idempotent-replayed") === "true" && ("reply" in document || member === "results")) {
      document.replayed = true;
    }
    return document;
  }
  const seconds = header("retry-after") ?? "";
  const retryAfter = /^\d+$/.test(seconds) ? Number(seconds) * 1_000 : undefined;
  const details = document?.error;
  if (!isSuccess && typeof details?.code === "string" && typeof details.requestID === "string") {
    return new _Failure(status, details, true, retryAfter);
  }
  const message = `HTTP status ${status}, not from a node: ${text.slice(0, 200)}`;
  // A proxy gives these two instead of forwarding a request. Any other status may follow a commit.
  const code = status === 413 ? "too-large" : status === 429 ? "overloaded" : undefined;
  return new _Failure(isSuccess ? 0 : status, code ? { code, message } : { message }, true, retryAfter);
}

// Keeps sending the settlements that have no response yet.

const unsettledMax = 1_000;
// The time for one settlement before the next has its turn, and the pause between two rounds.
const turnMilliseconds = 1_000;

/** Its timer does not keep a process alive, and neither does a round for longer than one settlement's turn. */
class _Resender {
  /** By their descriptions. Each takes the time for its attempts, and removes itself once it has ended. */
  readonly steps = new globalThis.Map<string, (milliseconds: number) => Promise<unknown>>();
  private isRunning = false;

  requireRoom(): void {
    if (this.steps.size < unsettledMax) return;
    const message = `${this.steps.size} earlier settlements have no response yet, so the work was not started`;
    throw new NotCommitted(0, { code: "unavailable", message });
  }

  add(description: string, step: (milliseconds: number) => Promise<unknown>): void {
    this.steps.set(description, step);
    if (!this.isRunning) void this.run();
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.steps.size > 0) {
      await this.idle(turnMilliseconds);
      for (const step of this.steps.values()) {
        await step(turnMilliseconds).catch(() => {});
        await this.idle(0);
      }
    }
    this.isRunning = false;
  }

  /** Node.js may exit during this pause. */
  private idle(milliseconds: number): Promise<void> {
    return new Promise((resume) => (setTimeout(resume, milliseconds) as { unref?(): void }).unref?.());
  }

  /** Tries for so long, and then throws an error that names the rest. */
  async finish(milliseconds: number): Promise<void> {
    const deadline = now() + milliseconds;
    while (this.steps.size > 0 && now() < deadline) {
      for (const step of this.steps.values()) {
        if (now() < deadline) await step(Math.min(turnMilliseconds, deadline - now())).catch(() => {});
      }
      if (this.steps.size > 0) await pause(Math.min(turnMilliseconds / 4, deadline - now()));
    }
    if (this.steps.size === 0) return;
    const rest = [...this.steps.keys()].join("; ");
    const message = `these settlements have no response, and may be lost when the process ends: ${rest}`;
    throw new OutcomeUnknown(0, { code: "outcome-unknown", message }, "");
  }
}

// Chooses nodes and retries.

// When a check of readiness is given up, so that the next can begin.
const checkMilliseconds = 2_000;
// What a node takes in one request.
const batchCountMax = 1_000;
const batchBytesMax = 1 << 20;
// By default. All nodes together get at most half of the usual limit of files.
const nodeConnectionsMax = 128;
const clientConnectionsMax = 512;
// How many keys of unknown outcome a client remembers.
const doubtsMax = 100_000;

const readinessRequest = { method: "GET", path: "/readyz", member: "status" };

const identity = (command: _Command) => JSON.stringify([command.kind, `${command.id}`, `${command.key}`.trim()]);

/** The attempts of one call. Each round tries the nodes once, the best first, and ends with a pause. */
class _Attempts {
  private deadline: number;
  private readonly local: _Node;
  private last: _Attempt | undefined;
  /** Whether its time is typical. A request that waits for messages takes as long as their receiver. */
  private isTypical = false;
  private untried: _Node[];
  private readonly untrusted = new globalThis.Set<_Node>();
  private hasAnswer = false;
  private rounds = 0;
  private givenUp = 0;
  private isSlow = false;
  isExhausted = false;

  constructor(
    private readonly caller: _Caller,
    private readonly signal: _CallOptions["signal"],
    waitMilliseconds = 0,
    deadline = Infinity,
  ) {
    this.deadline = Math.min(deadline, now() + caller.timeout + waitMilliseconds);
    this.local = caller.local;
    this.untried = caller.nodes;
  }

  /** Returns a node's document, the lines of its event stream, or a `_Failure`. */
  async make<Result>(request: _Request, commands: Array<_Command | undefined>): Promise<Result | _Failure> {
    const { patience } = this.caller;
    const isRepeatable = commands.every((command) => !command || command.key !== undefined);
    // A command that may have happened may be a reservation.
    const isUrgent = request.isUrgent || commands.some((command) => command?.mayHaveHappened);
    for (const command of commands) if (command) command.sentAt ??= Date.now() / 1_000;
    this.last = undefined;
    const millisecondsLeft = this.deadline - now();
    for (;;) {
      const node = this.caller.choose(this.untried, request.isLocal);
      const wasDown = node.isDown(patience);
      const place = new _Place(node.queue, this.isSlow ? "slow" : isUrgent ? "urgent" : "normal");
      try {
        if (!place.enterIfFree()) await this.awaitTurn(place, millisecondsLeft);
        if (this.signal?.aborted) return new _Failure(0, { message: "the call was aborted" }, false);
        if (!place.isAdmitted) {
          const reason = `${node.url}: all ${node.queue.size} connections were in use until the time-out`;
          const message = `${reason}. Use a batch, or raise timeoutMilliseconds or connectionsMax`;
          return new _Failure(0, { message }, false);
        }
        // The node may have failed during the wait.
        if (wasDown || !node.isDown(patience)) return await this.send<Result>(node, place, request, isRepeatable);
      } finally {
        place.leave();
      }
    }
  }

  private async awaitTurn(place: _Place, millisecondsLeft: number): Promise<void> {
    do {
      await place.enter(this.deadline - now(), this.signal);
      const renewed = this.caller.progress.answeredAt(this.isSlow) + millisecondsLeft;
      if (!this.caller.hasDefaultTimeout || renewed <= this.deadline) return;
      this.deadline = renewed;
    } while (!place.isAdmitted && now() < this.deadline);
  }

  noteFinalAnswer(): void {
    this.caller.progress.noteAnswer(this.isSlow, this.isTypical ? this.last?.began : undefined);
  }

  /** The attempt begins only now, so that the wait for a connection is not taken for the node's silence. */
  private async send<Result>(
    node: _Node,
    place: _Place,
    request: _Request,
    isRepeatable: boolean,
  ): Promise<Result | _Failure> {
    if (node.needsAddress) await this.caller.findAddress(node, this.deadline, this.signal);
    const isLong = request.answerMilliseconds === Infinity || (request.waitMilliseconds && !request.isUrgent);
    this.last = this.attempt(node, request, isRepeatable);
    this.last.place = place;
    this.last.mayGiveWay = isRepeatable && !isLong;
    this.isTypical = this.last.mayGiveWay && !request.waitMilliseconds;
    const answer = await this.last.exchange(request);
    if (answer instanceof _Failure) {
      this.caller.noteNoAnswer(this.last);
      return answer;
    }
    node.noteAnswer();
    if (node.address && [502, 503, 504].includes(answer.status)) node.needsAddress = true;
    this.hasAnswer = true;
    const document = answer.lines ?? documentOf(answer, request.member);
    if (document instanceof _Failure) return document;
    node.avoidedUntil = 0;
    if (request.isLocal && this.caller.local === this.local) this.caller.local = node;
    return document as Result;
  }

  private attempt(node: _Node, request: _Request, isRepeatable: boolean): _Attempt {
    const caller = this.caller;
    // Limits grow, or a slow cluster would get new attempts faster than it can answer them.
    const growth = 2 ** Math.min(this.givenUp, 4);
    let milliseconds = (request.answerMilliseconds ?? answerMilliseconds) * growth + (request.waitMilliseconds ?? 0);
    // A connection can be dead although its node is ready.
    const hasChoice = this.untried.some((other) => other !== node && other.isWell);
    if (request.isQuick && isRepeatable && hasChoice && this.givenUp === 0) {
      milliseconds = Math.min(milliseconds, Math.max(4 * caller.patience, caller.progress.slowMilliseconds));
    }
    // A command without a key has no second chance.
    const patience = caller.nodes.length > 1 ? caller.patience * growth * (isRepeatable ? 1 : 2) : Infinity;
    milliseconds = Math.max(100, Math.min(milliseconds, this.deadline - now()));
    return new _Attempt(caller, node, milliseconds, patience, this.signal);
  }

  /** Gets ready for the next attempt, unless the time is up or no node's certificate is trusted. */
  async goOn(failure: _Failure): Promise<boolean> {
    if (!this.last || this.signal?.aborted) {
      this.isExhausted = true;
      return false;
    }
    const { node, began, reason, isUntrusted } = this.last;
    const { nodes, patience } = this.caller;
    if (reason) this.givenUp++;
    if (this.last.hasGivenWay) {
      this.isSlow = true;
      return true;
    }
    // A node that is down is used again once it passes a readiness check. Any other node is tried last for a
    // period that grows with the duration of the failed attempt, because a slow failure costs callers more.
    if (!node.isDown(patience)) node.avoidedUntil = now() + 1_000 + 10 * Math.min(now() - began, answerMilliseconds);
    if (isUntrusted) this.untrusted.add(node);
    this.untried = this.untried.filter((other) => other !== node);
    let rest = 0;
    // It is faster to ask a node that answers again than to wait for a silent one.
    if (this.untried.every((other) => this.hasAnswer && other.isSilent(patience))) {
      this.untried = nodes;
      this.hasAnswer = false;
      this.rounds++;
      rest = Math.max(Math.min(1_000, 50 * 2 ** this.rounds), failure.retryAfter ?? 0);
    }
    this.isExhausted = now() + rest >= this.deadline || this.untrusted.size === nodes.length;
    if (this.isExhausted) return false;
    // Calls that were refused together must not return together. The jitter leaves time for another attempt.
    await pause(rest + Math.random() * Math.min(rest / 2, (this.deadline - now() - rest) / 4), this.signal);
    return true;
  }
}

/** Chooses nodes, retries, and remembers what is in doubt. */
class _Caller {
  readonly nodes: _Node[];
  readonly fields: Record<string, string>;
  readonly timeout: number;
  readonly hasDefaultTimeout: boolean;
  readonly patience: number;
  /** Local reads stay with one node, as another replica may be behind it. */
  local: _Node;
  readonly countMax: number;
  readonly bytesMax: number;
  readonly isExact: boolean;
  readonly progress = new _Progress();
  /** The settlements and releases that are under way. */
  readonly endings = new globalThis.Set<Promise<void>>();
  /** For each open reservation, by its random id: the beginning of a warning that it was left open. */
  readonly openReservations = new globalThis.Map<string, string>();
  readonly resender = new _Resender();
  private readonly doubts = new globalThis.Set<string>();
  private turn: number;

  constructor(urls: string | string[], options: ClusterOptions) {
    const listed = (typeof urls === "string" ? urls.split(/,\s*(?=https?:)/) : urls).map((url) => new URL(url));
    const hasExtras = (url: URL) => url.username || url.password || url.search || url.hash;
    const share = Math.max(2, Math.min(nodeConnectionsMax, Math.floor(clientConnectionsMax / listed.length)));
    const connectionsMax = within("connectionsMax", options.connectionsMax ?? share, 1, Infinity);
    const transport = options.transport ?? defaultTransport();
    if (transport !== "fetch" && transport !== "node:http") {
      throw new RangeError(`the transport is “fetch” or “node:http”, not “${transport}”`);
    }
    this.nodes = listed.map((url) => {
      const connections = transport === "node:http" ? _Connections.to(url) : undefined;
      return new _Node(url.href.replace(/\/+$/, ""), new _Queue(connectionsMax), connections);
    });
    const [first] = this.nodes;
    if (!first || listed.some((url) => !/^https?:$/.test(url.protocol) || hasExtras(url))) {
      throw new RangeError("name nodes by their URLs, as http://127.0.0.1:7480, without a password or parameters");
    }
    this.fields = { "Content-Type": "application/json", ...tokenField(options.token) };
    // Loggers and JSON would show the token with each object that leads here.
    Object.defineProperty(this, "fields", { enumerable: false });
    const timeout = options.timeoutMilliseconds ?? 30_000;
    this.timeout = within("timeoutMilliseconds", timeout < 0 ? 0 : timeout, 0, Infinity);
    this.hasDefaultTimeout = options.timeoutMilliseconds === undefined;
    this.patience = Math.min(patienceMilliseconds, this.timeout / 8);
    this.countMax = within("batchCountMax", options.batchCountMax ?? batchCountMax, 1, batchCountMax);
    this.bytesMax = within("batchBytesMax", options.batchBytesMax ?? batchBytesMax, 1, batchBytesMax);
    this.isExact = options.exactIntegers ?? false;
    // Programs that make a single call must not all choose the first node.
    this.turn = Math.floor(Math.random() * this.nodes.length);
    this.local = first;
  }

  choose(nodes: _Node[], isLocal = false): _Node {
    if (this.nodes.length === 1) return this.local;
    for (const node of this.nodes) {
      if (node.isDown(this.patience)) this.checkSoon(node, this.patience);
    }
    if (isLocal) return least(nodes, (node) => [node.isSilent(this.patience), node !== this.local]);
    const well = nodes.filter((node) => node.isWell && node.avoidedUntil <= now());
    if (well.length === 0) {
      return least(nodes, (node) => [node.isSilent(this.patience), !node.isWell, node.avoidedUntil]);
    }
    const first = ++this.turn % well.length;
    return least([...well.slice(first), ...well.slice(0, first)], ({ queue }) => [
      queue.count("admitted") + queue.count("waiting"),
    ]);
  }

  checkSoon(node: _Node, interval: number): void {
    if (now() < node.checkedAt + interval) return;
    node.checkedAt = Infinity;
    node.askedSince = Math.min(node.askedSince, now());
    void this.check(node);
  }

  /** Asks a node whether it is ready. One that is cut off from the others is not. */
  private async check(node: _Node): Promise<void> {
    const answer = await new _Attempt(this, node, checkMilliseconds, Infinity).exchange(readinessRequest);
    if (!(answer instanceof _Failure)) {
      node.isReady = ![502, 503, 504].includes(answer.status);
      node.askedSince = Infinity;
    }
    node.checkedAt = now();
  }

  /** One name may stand for several nodes. A paused one takes connections, so the system would choose it again. */
  noteNoAnswer({ node, address, hasGivenWay, reason }: _Attempt): void {
    if (this.nodes.length > 1 || !node.connections || address !== node.address || hasGivenWay) return;
    node.needsAddress ||= reason !== undefined || address !== undefined;
  }

  async findAddress(node: _Node, deadline: number, signal: _CallOptions["signal"]): Promise<void> {
    const addresses = (await node.connections?.addresses()) ?? [];
    let ready: string | undefined;
    for (const address of addresses.length > 1 ? addresses : []) {
      const milliseconds = Math.min(2 * this.patience, deadline - now());
      if (milliseconds <= 0 || signal?.aborted) return;
      const attempt = new _Attempt(this, node, milliseconds, Infinity, signal);
      attempt.address = address;
      if ((await attempt.exchange(readinessRequest)).status === 200) {
        ready = address;
        break;
      }
    }
    node.address = ready;
    node.needsAddress = false;
  }

  noteReceipt(command: _Command | undefined): void {
    if (!command) return;
    command.mayHaveHappened = true;
    if (this.doubts.size > 0) this.doubts.delete(identity(command));
  }

  noteDoubt(command: _Command): void {
    command.mayHaveHappened = true;
    if (command.key !== undefined) this.doubts.add(identity(command));
    if (this.doubts.size > doubtsMax) this.doubts.delete(this.doubts.values().next().value as string);
  }

  /** Returns what the caller gets if this is the last attempt, and whether another may follow. */
  noteFailure(command: _Command | undefined, failure: _Failure): { error: HoldfastError; mayRepeat: boolean } {
    const { status, details, isTemporary } = failure;
    if (command && failure.answersKey) {
      this.doubts.delete(identity(command));
    } else if (command && (failure.mayHaveHappened || command.mayHaveHappened || this.doubts.has(identity(command)))) {
      this.noteDoubt(command);
      return {
        error: new OutcomeUnknown(status, details, command.key ?? ""),
        mayRepeat: isTemporary && command.key !== undefined && !mayBeForgotten(command),
      };
    }
    if (details.code === "refused") {
      const seconds = failure.retryAfter === undefined ? undefined : failure.retryAfter / 1_000;
      return { error: new Refused(status, details, command?.kind, command?.name, seconds), mayRepeat: false };
    }
    const error = new (isTemporary ? NotCommitted : HoldfastError)(status, details);
    return { error, mayRepeat: isTemporary && error.code !== "keys-full" };
  }

  /** Tries the nodes until one answers. */
  async perform<Result>(request: _Request, command?: _Command, deadline?: number): Promise<Result> {
    const attempts = new _Attempts(this, request.signal, request.waitMilliseconds, deadline);
    for (;;) {
      const answer = await attempts.make<Result>(request, [command]);
      if (!(answer instanceof _Failure && answer.isTemporary)) attempts.noteFinalAnswer();
      if (!(answer instanceof _Failure)) {
        this.noteReceipt(command);
        const inexact = !this.isExact && inexactError(answer as object, answer, command !== undefined);
        if (inexact) throw inexact;
        return answer;
      }
      const { error, mayRepeat } = this.noteFailure(command, answer);
      if (mayRepeat && (await attempts.goOn(answer))) continue;
      // The signal's reason would hide a doubt, and its key.
      throw error instanceof NotCommitted && request.signal?.aborted ? request.signal.reason : error;
    }
  }
}

/** The first of the nodes with the least rank. Ranks compare like words in a dictionary. */
function least(nodes: _Node[], rank: (node: _Node) => Array<number | boolean>): _Node {
  return nodes.reduce((best, node) => {
    const bestRank = rank(best);
    const difference = rank(node)
      .map((value, place) => Number(value) - Number(bestRank[place]))
      .find((each) => each !== 0);
    return difference !== undefined && difference < 0 ? node : best;
  });
}

// Turns a node's response to a command into a receipt, or into the error for what has not happened.

const transferSeconds = 10;

function hasTransfers(kind: string, body: unknown): boolean {
  return kind === "ledger" && isRecord(body) && Array.isArray(body.also) && body.also.length > 0;
}

/** A transfer has not happened before its receiver has accepted it, so a call waits for that by default. */
function waitOf(seconds: number | undefined, isForTransfers: boolean): number | undefined {
  if (seconds !== undefined && seconds !== null) return within("waitSeconds", seconds, 0, Infinity);
  return isForTransfers ? transferSeconds : undefined;
}

/** A copy of the amount and the limits, if the command to a built-in kind has any. */
function limitsOf(kind: string, body: unknown): object | undefined {
  const { by, min, max } = Object(body);
  return (kind === "counter" || kind === "ledger") && (min ?? max) !== undefined ? { by, min, max } : undefined;
}

function receiptOf<Reply>({ receipt, ...rest }: _Replied, isReplayed = false, limits?: object): Receipt<Reply> {
  const remaining = limits && remainingOf(limits, rest.reply);
  // Spreading would take several times as long.
  const fields = Object.assign(rest, receipt);
  if (isReplayed) Object.assign(fields, { replayed: true });
  if (remaining !== undefined) Object.assign(fields, { remaining });
  // It is not enumerable, so a receipt still equals a plain object with the same fields.
  return Object.defineProperty(fields, globalThis.Symbol.toPrimitive, { value: primitiveOf }) as Receipt<Reply>;
}

/** Without it, `await counter.increment() > 3` would always be false. */
function primitiveOf(this: Receipt<unknown>, hint: string): unknown {
  if (hint !== "string" && typeof this.reply !== "object") return this.reply;
  if (hint === "number") throw new TypeError("this receipt cannot be compared: use the fields of its `reply`");
  // `==` gives the same hint as `+`, which callers use for log lines.
  return "[object Object]";
}

/** The error for a command whose wait has ended before its transfers, messages or effects took effect. */
function unfinishedOf(
  caller: _Caller,
  command: _Command,
  { unfinished, undelivered, id = command.id }: _Replied,
  receipt: unknown,
): HoldfastError | undefined {
  if (!unfinished) return undefined;
  const details = { message: `${command.kind} “${id}”: ${unfinished}`, id };
  if (undelivered) return new Undelivered(202, { ...details, code: "undelivered" }, receipt as Receipt<unknown>);
  caller.noteDoubt(command);
  return new OutcomeUnknown(202, { ...details, code: "unfinished" }, command.key ?? "");
}

// Sends a batch in parts, and repeats the requests that have no final answer.
//
// An entity's requests take effect in their order. The node keeps that order within a part. The client sends no request
// while an earlier one for that entity is left without a final result.

const keyIsKnown = ["accepted", "refused", "request-id-conflict", "erased"];
const notItsTurn = "not sent, because an earlier request of the batch for this entity has no final result";

/** A request of a batch, and its latest result. */
interface _Item {
  prepared: Prepared<unknown>;
  command: _Command | undefined;
  result?: unknown;
}

/** What the requests for all parts have in common. */
interface _Head {
  path: string;
  waitMilliseconds: number;
  isUrgent: boolean;
}

interface _Results {
  results: Array<{ status: number; body: _Replied & { error: ErrorDetails }; replayed?: boolean; retryAfter?: number }>;
}

/** Throws unless each result is a receipt, a reply or a refusal. */
async function completeBatch<Result>(
  caller: _Caller,
  requests: Iterable<Prepared<Result>>,
  { signal, waitSeconds }: _BatchOptions,
): Promise<Array<Result | Refused>> {
  const results = await performBatch(caller, requests, signal, false, waitSeconds);
  const errors = results.filter(
    (each): each is HoldfastError => each instanceof HoldfastError && !(each instanceof Refused),
  );
  const [first] = errors;
  if (!first) return results as Array<Result | Refused>;
  const message = `${errors.length} of the batch's ${results.length} requests have failed, the first with: ${first.message}`;
  throw new IncompleteBatch(first.status, { code: first.code, message }, results);
}

async function performBatch<Result>(
  caller: _Caller,
  requests: Iterable<Prepared<Result>>,
  signal?: _CallOptions["signal"],
  isUrgent = false,
  waitSeconds?: number,
): Promise<Array<Result | HoldfastError>> {
  const items = [...requests].map((prepared): _Item => {
    if (typeof prepared?._text !== "string") {
      throw new TypeError("a batch takes the results of `prepare`; a command without it has been sent by itself");
    }
    const command = prepared._command;
    // Without a key, it is a new command each time.
    return {
      prepared,
      command: command && command.key === undefined ? { ...command, mayHaveHappened: false } : command,
    };
  });
  const wait = waitOf(
    waitSeconds,
    items.some(({ prepared }) => prepared._hasTransfers),
  );
  const head = { path: `/v1/batch${search({ wait })}`, waitMilliseconds: 1_000 * (wait ?? 0), isUrgent };
  const blocked = new globalThis.Set<string>();
  // The next request is the last.
  const waiting = [...items].reverse();
  let answeredAt = now();
  for (let bytesMax = caller.bytesMax; waiting.length > 0; ) {
    const taken = takePart(waiting, caller.countMax, bytesMax);
    const hasOldKeys = taken.some(({ command }) => command && mayBeForgotten(command));
    const part = inTurn(caller, taken, hasOldKeys ? await withoutForgotten(caller, taken, signal) : taken, blocked);
    if (part.length === 0) continue;
    const attempts = new _Attempts(caller, signal, head.waitMilliseconds);
    const tooLarge = await performPart(caller, attempts, part, head, blocked);
    if (signal?.aborted) throw signal.reason;
    if (tooLarge.length > 0) {
      bytesMax = byteCount(batchBody(tooLarge)) / 2;
      waiting.push(...[...tooLarge].reverse());
    } else if (!part.every((item) => item.result instanceof HoldfastError && item.result.status === 0)) {
      answeredAt = now();
    } else if (attempts.isExhausted || now() >= answeredAt + caller.timeout) {
      // Each further part would wait for the whole time-out, too.
      break;
    }
  }
  const unsent = new _Failure(0, { message: "not sent, as no node responded to earlier requests of the batch" }, false);
  for (const item of waiting) item.result = caller.noteFailure(item.command, unsent).error;
  return items.map((item) => item.result as Result | HoldfastError);
}

/** What has happened under each key. */
function lookUp(
  caller: _Caller,
  keys: Array<{ kind: string; id: string; key: string | undefined }>,
  signal?: _CallOptions["signal"],
): Promise<Array<string | HoldfastError>> {
  const requests = keys.map(({ kind, id, key }) => ({
    _text: encoded({ kind, id: textOf(id), outcomeOf: `${key}`.trim() }),
    _result: (answer: object) => (answer as { outcome: string }).outcome,
  }));
  return performBatch(caller, requests, signal, true);
}

/** The error for a command with an old generated key, unless a lookup shows that the shard will replay its result. */
function forgotten(command: _Command, outcomes: Array<string | HoldfastError>): OutcomeUnknown | undefined {
  if (outcomes.some((each) => keyIsKnown.includes(each instanceof HoldfastError ? each.code : each))) return undefined;
  const failure = outcomes.find((each): each is HoldfastError => each instanceof HoldfastError);
  const details = failure?.details ?? { code: "key-expired", message: keyExpired };
  return new OutcomeUnknown(failure?.status ?? 504, details, command.key ?? "");
}

/**
 * For a command that `mayBeForgotten`: throws if sending it to these entities could apply it a second time.
 * Other commands must not await it, or later calls would overtake them.
 */
async function requireRemembered(
  caller: _Caller,
  command: _Command,
  ids: string[],
  signal?: _CallOptions["signal"],
): Promise<void> {
  const keys = ids.map((id) => ({ ...command, id }));
  const error = forgotten(command, await lookUp(caller, keys, signal));
  if (error) throw error;
}

/** Does the same for a part of a batch, and returns the requests that can be sent. */
async function withoutForgotten(caller: _Caller, items: _Item[], signal?: _CallOptions["signal"]): Promise<_Item[]> {
  const old = items.flatMap((item) => (item.command && mayBeForgotten(item.command) ? { ...item.command, item } : []));
  const outcomes = await lookUp(caller, old, signal);
  for (const [place, each] of old.entries()) each.item.result = forgotten(each, outcomes.slice(place, place + 1));
  const failed = new globalThis.Set(old.map(({ item }) => item).filter((item) => item.result));
  return items.filter((item) => !failed.has(item));
}

function entityOf({ prepared }: _Item): string {
  const { kind, id } = JSON.parse(prepared._text);
  return JSON.stringify([kind, id]);
}

/** Those of the wanted items that overtake no other. An item that is not wanted may block its entity. */
function inTurn(caller: _Caller, items: _Item[], wanted: _Item[], blocked: globalThis.Set<string>): _Item[] {
  if (blocked.size === 0 && wanted.length === items.length) return wanted;
  const isWanted = new globalThis.Set(wanted);
  return items.filter((item) => {
    const { result } = item;
    if (!isWanted.has(item)) {
      // It may still take effect, or is to be sent again. With status 202, it has taken effect.
      const isOpen = (result instanceof NotCommitted || result instanceof OutcomeUnknown) && result.status !== 202;
      if (isOpen) blocked.add(entityOf(item));
      return false;
    }
    if (blocked.size === 0 || !blocked.has(entityOf(item))) return true;
    item.result ??= caller.noteFailure(item.command, new _Failure(0, { message: notItsTurn }, false)).error;
    return false;
  });
}

/** Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts. */
async function performPart(
  caller: _Caller,
  attempts: _Attempts,
  items: _Item[],
  head: _Head,
  blocked: globalThis.Set<string>,
): Promise<_Item[]> {
  const mismatch = new _Failure(0, { message: "HTTP status 200, not from a node: the results do not match the batch" });
  for (;;) {
    const request = { ...head, method: "POST", member: "results", body: batchBody(items) };
    const commands = items.map((item) => item.command);
    const answer = await attempts.make<_Results>(request, commands);
    const hasFailed = answer instanceof _Failure;
    if (hasFailed && answer.status === 413 && items.length > 1) return items;
    const results = !hasFailed && answer.results?.length === items.length ? answer.results : [];
    const failureOfAll = hasFailed ? answer : mismatch;
    let temporary: _Failure | undefined;
    let isFinal = true;
    const unsettled = items.filter((item, place) => {
      const own = results[place];
      if (own && (own.status === 200 || own.status === 202)) {
        caller.noteReceipt(item.command);
        const result = item.prepared._result(own.body, own.replayed === true);
        item.result =
          (head.waitMilliseconds > 0 && item.command && unfinishedOf(caller, item.command, own.body, result)) ||
          (!caller.isExact && inexactError(answer, own.body, item.command !== undefined)) ||
          result;
        return false;
      }
      const retryAfter = own?.retryAfter && 1_000 * own.retryAfter;
      const failure = own ? new _Failure(own.status, own.body.error, true, retryAfter) : failureOfAll;
      const { error, mayRepeat } = caller.noteFailure(item.command, failure);
      item.result = error;
      isFinal &&= !failure.isTemporary;
      if (mayRepeat) temporary ??= failure;
      return mayRepeat;
    });
    if (isFinal) attempts.noteFinalAnswer();
    // Only what precedes an item in this part can block it now.
    const inPart = new globalThis.Set<string>();
    items = inTurn(caller, items, unsettled, inPart);
    const goesOn = temporary && items.length > 0 && (await attempts.goOn(temporary));
    for (const entity of [...inPart, ...(goesOn ? [] : items.map(entityOf))]) blocked.add(entity);
    if (!goesOn) return [];
  }
}

const batchBody = (items: _Item[]) => `{"requests":[${items.map((item) => item.prepared._text).join(",")}]}`;
const byteCount = (text: string) => new TextEncoder().encode(text).length;

function takePart(waiting: _Item[], countMax: number, bytesMax: number): _Item[] {
  const part = waiting.splice(-1);
  let size = byteCount(batchBody(part));
  for (let next = waiting.at(-1); next && part.length < countMax; next = waiting.at(-1)) {
    size += 1 + byteCount(next.prepared._text);
    if (size > bytesMax) break;
    part.push(next);
    waiting.pop();
  }
  return part;
}

// Gives a command its idempotency key.

function newCommand(kind: string, id: string, name: string, options: SendOptions): _Command {
  if (typeof options.ifRevision === "number" && !Number.isFinite(options.ifRevision))
    throw new RangeError(`ifRevision is a revision, not ${options.ifRevision}`);
  const key = options.key ?? newKey();
  requireText("a key", key);
  if (typeof key === "boolean") throw new TypeError(`a key is a string, not ${key}`);
  if (key === NO_KEY && isBrowser) {
    throw new RangeError("a browser may send a request twice, so its commands need keys: leave out NO_KEY");
  }
  return {
    kind,
    id,
    name,
    key: key === NO_KEY ? undefined : key,
    mayHaveHappened: false,
    hasOwnKey: key === options.key,
    isHandedOver: key === options.key,
  };
}

// Sends prepared commands or queries as one atomic request, which is retried like a single command.

const atomicCountMax = 100;

type _AtomicOptions = Omit<SendOptions, "ifRevision">;
/** The empty tuple makes the compiler keep the type of each element. */
type _AtomicRequests = readonly Prepared<unknown>[] | [];
type _AtomicResults<_Requests> = {
  -readonly [_Index in keyof _Requests]: _Requests[_Index] extends Prepared<infer Result> ? Result : never;
};

async function performAtomic<Result>(
  caller: _Caller,
  prepared: Iterable<Prepared<Result>>,
  options: SendOptions,
): Promise<Result[]> {
  const requests = [...prepared];
  within("the number of atomic requests", requests.length, 1, atomicCountMax);
  if (requests.some((each) => typeof each?._text !== "string")) {
    throw new TypeError("atomic() takes the results of `prepare`; a command without it has been sent by itself");
  }
  if (requests.some((each) => each._command?.hasOwnKey)) {
    throw new RangeError("one key covers a whole atomic request: pass it to atomic(), and not to a command");
  }
  if (options.ifRevision !== undefined) throw new TypeError("pass ifRevision to a command, and not to atomic()");
  checkOptions(options, ["key", "waitSeconds", "signal"]);
  const parts = requests.map((each) => decoded<{ kind: string; id: string; command?: string }>(each._text));
  // The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
  const { kind, id } = parts.reduce((lowest, part) => (part.id < lowest.id ? part : lowest));
  const other = parts.find((part) => part.kind !== kind);
  if (other) throw new RangeError(`an atomic request is for one kind, not for ${kind} and ${other.kind}`);
  const changed = parts.filter((part) => part.command).map((part) => part.id);
  let command = changed.length > 0 ? newCommand(kind, id, "atomic", options) : undefined;
  if (command && !command.hasOwnKey) {
    // The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
    const commands = requests.flatMap((each) => each._command ?? []);
    // With a command that was never sent, the request is a new one.
    const isHandedOver = commands.every((each) => each.isHandedOver);
    command = { ...command, key: combinedKey(requests.flatMap((each) => each.key ?? [])), isHandedOver };
    for (const each of commands) each.isHandedOver = true;
  }
  const wait = waitOf(
    options.waitSeconds,
    requests.some((each) => each._hasTransfers),
  );
  const request = {
    method: "POST",
    path: `/v1/atomic${search({ wait })}`,
    member: "results",
    body: encoded({ kind, commands: parts.map((part) => Object.assign(part, { kind: undefined, key: undefined })) }),
    fields: command && keyField(command),
    waitMilliseconds: 1_000 * (wait ?? 0),
    isQuick: !wait,
    signal: options.signal,
  };
  if (command && mayBeForgotten(command)) await requireRemembered(caller, command, changed, options.signal);
  try {
    const document = await caller.perform<{ results: _Replied[]; replayed?: boolean }>(request, command);
    const { results: answers, replayed = false } = document;
    const results = requests.map((each, place) => each._result(answers[place] as _Replied, replayed));
    const errors = answers.flatMap(
      (each, place) => (wait && command && unfinishedOf(caller, command, each, results[place])) || [],
    );
    // An error is final only if nothing is pending.
    if (errors.length > 0) throw errors.find((each) => !(each instanceof Undelivered)) ?? errors[0];
    return results;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    // `isRefused` needs the name of the command that was refused.
    const name = parts[error.details.index ?? 0]?.command;
    throw new Refused(error.status, error.details, kind, name, error.retryAfterSeconds);
  }
}

// Reads a kind's events, in pages or as a stream.

interface _FeedPage<Event> {
  events: Event[];
  position: string;
  more: boolean;
}

function feedRequest(name: string, after: string | undefined, options: FeedOptions): _Request {
  checkOptions(options, ["after", "types", "signal"]);
  const type = [options.types ?? []].flat();
  return {
    method: "POST",
    path: `/v1/events/${name}`,
    body: encoded({ after: after ?? null, type, limit: 1_024 }),
    signal: options.signal,
  };
}

async function* feedEvents<Event>(
  caller: _Caller,
  name: string,
  options: FeedOptions,
  surplus: unknown[],
): AsyncIterableIterator<Event> {
  checkSurplus(surplus);
  for (let after = options.after; ; ) {
    const page: _FeedPage<Event> = await caller.perform({ ...feedRequest(name, after, options), member: "position" });
    after = page.position;
    yield* withPosition(page.events, page.position);
    if (!page.more) return;
  }
}

async function* followFeed<Event>(
  caller: _Caller,
  name: string,
  options: FeedOptions,
  surplus: unknown[],
): AsyncIterableIterator<Event> {
  checkSurplus(surplus);
  let after = options.after;
  for (let hasBegun = false; ; await pause(1_000, options.signal)) {
    let lines: AsyncIterableIterator<string>;
    try {
      const fields = { Accept: "text/event-stream; failover=true" };
      lines = await caller.perform({ ...feedRequest(name, after, options), fields });
    } catch (error) {
      if (hasBegun && error instanceof NotCommitted) continue;
      throw error;
    }
    hasBegun = true;
    let arrived: Event[] = [];
    let position = "";
    for await (const line of lines) {
      if (line.startsWith("data: ")) {
        const event = decoded<Event & object>(line.slice(6));
        const error = !caller.isExact && inexactError(event, event, false);
        if (error) throw error;
        arrived.push(event);
      } else if (line.startsWith("id: ")) position = line.slice(4);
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

function withPosition<Event>(events: Event[], position: string): Event[] {
  return events.map((event, place) => (place === events.length - 1 ? { ...event, position } : event));
}

// A cluster, and the calls that every entity has.

/** A cluster's nodes, which share the calls: each can answer for any entity. Its connections stay open. */
export class Cluster {
  /** @internal */
  readonly _caller: _Caller;

  /** `urls`: a list, or one text with commas between them. */
  constructor(urls: string | string[], options: ClusterOptions = {}) {
    checkOptions(options, [
      "token",
      "timeoutMilliseconds",
      "batchCountMax",
      "batchBytesMax",
      "connectionsMax",
      "exactIntegers",
      "transport",
    ]);
    this._caller = new _Caller(urls, options);
  }

  protected _batch<Result>(
    requests: Iterable<Prepared<Result>>,
    options: _BatchOptions,
    surplus: unknown[],
  ): Promise<Array<Result | Refused>> {
    checkSurplus(surplus);
    checkOptions(options, ["waitSeconds", "signal"]);
    return completeBatch(this._caller, requests, options);
  }

  protected _atomic<_Requests extends _AtomicRequests>(
    requests: _Requests,
    options: _AtomicOptions,
    surplus: unknown[],
  ): Promise<_AtomicResults<_Requests>> {
    checkSurplus(surplus);
    return performAtomic(this._caller, requests, options) as Promise<_AtomicResults<_Requests>>;
  }

  protected async _close(): Promise<void> {
    const { endings, openReservations, nodes, resender, timeout } = this._caller;
    while (endings.size > 0) await Promise.allSettled(endings);
    for (const subject of openReservations.values()) console.warn(`${subject}its client is being closed`);
    openReservations.clear();
    await resender.finish(timeout).finally(() => {
      for (const node of nodes) node.connections?.closeIdle();
    });
  }
}

function sentName(name: _CommandName): string {
  return typeof name === "string" ? name : name.sent;
}

/** An entity, for commands and queries. */
export class Entity<State> {
  private readonly _caller: _Caller;
  private readonly _path: string;

  constructor(
    cluster: Cluster,
    private readonly _kind: string,
    private readonly _id: string,
  ) {
    requireText("an id", _id);
    if (_id === "." || _id === "..") {
      throw new RangeError(`in a URL “${_id}” is no name: this entity cannot be reached with fetch`);
    }
    this._caller = cluster._caller;
    this._path = `/v1/entities/${_kind}/${encodeURIComponent(_id)}`;
  }

  /** Its current state, or that at an earlier revision or time. */
  state(
    options: AskOptions & { revision?: number; at?: Date | string } = {},
    ...surplus: []
  ): Promise<Snapshot<State>> {
    checkSurplus(surplus);
    checkOptions(options, ["revision", "at", "isLocal", "signal"]);
    const { revision, isLocal, signal } = options;
    const at = options.at instanceof Date ? options.at.toISOString() : options.at;
    if (`${at}` === "" || `${revision}` === "") {
      throw new RangeError("the time or revision is empty; leave it out to read the current state");
    }
    const path = this._path + search({ revision, at, consistency: isLocal ? "local" : undefined });
    return this._caller.perform({
      method: "GET",
      path,
      member: "state",
      isQuick: revision === undefined && at === undefined,
      isLocal,
      signal,
    });
  }

  private _command(name: _CommandName, options: SendOptions): _Command {
    return newCommand(this._kind, this._id, typeof name === "string" ? name : name.called, options);
  }

  protected async _send<Reply>(
    name: _CommandName,
    body: unknown,
    options: SendOptions,
    surplus: unknown[],
  ): Promise<Receipt<Reply>> {
    checkSurplus(surplus);
    checkOptions(options, ["key", "ifRevision", "waitSeconds", "signal"]);
    const command = this._command(name, options);
    if (options.ifRevision === null) throw new RangeError("ifRevision is a revision, not null");
    const fields = keyField(command);
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const wait = waitOf(options.waitSeconds, hasTransfers(this._kind, body));
    const limits = limitsOf(this._kind, body);
    const path = `${this._path}/${sentName(name)}${search({ wait })}`;
    const request = {
      method: "POST",
      path,
      member: "receipt",
      body: encoded(body),
      fields,
      waitMilliseconds: 1_000 * (wait ?? 0),
      isQuick: !wait,
      signal: options.signal,
    };
    if (mayBeForgotten(command)) await requireRemembered(this._caller, command, [this._id], options.signal);
    const answer = await this._caller.perform<_Replied>(request, command);
    const receipt = receiptOf<Reply>(answer, false, limits);
    const error = wait && unfinishedOf(this._caller, command, answer, receipt);
    if (error) throw error;
    return receipt;
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions, surplus: unknown[]): Promise<Reply> {
    checkSurplus(surplus);
    checkOptions(options, ["isLocal", "signal"]);
    const { isLocal, signal } = options;
    const path = `${this._path}/${name}${isLocal ? "?consistency=local" : ""}`;
    const request = { method: "POST", path, member: "reply", body: encoded(body), isQuick: true, isLocal, signal };
    return (await this._caller.perform<{ reply: Reply }>(request)).reply;
  }

  protected _prepareCommand<Reply>(
    name: _CommandName,
    payload: unknown,
    options: _PrepareOptions,
    surplus: unknown[],
  ): Prepared<Receipt<Reply>> {
    checkSurplus(surplus);
    if (options.waitSeconds) throw new TypeError("a batch waits as a whole: pass waitSeconds to `batch`");
    checkOptions(options, ["key", "ifRevision"]);
    const command = this._command(name, options);
    const _text = encoded({
      kind: this._kind,
      id: textOf(this._id),
      command: sentName(name),
      payload,
      key: textOf(command.key),
      ifRevision: options.ifRevision,
    });
    const limits = limitsOf(this._kind, payload);
    return {
      key: command.key,
      _text,
      _result: limits ? (answer, isReplayed) => receiptOf(answer, isReplayed, limits) : receiptOf,
      _command: command,
      _hasTransfers: hasTransfers(this._kind, payload),
    };
  }

  protected _prepareQuery<Reply>(query: string, payload: unknown, surplus: unknown[]): Prepared<Reply> {
    checkSurplus(withoutIndex(surplus));
    return {
      _text: encoded({ kind: this._kind, id: textOf(this._id), query, payload }),
      _result: (answer) => answer.reply as Reply,
    };
  }

  /** The balance of a counter or a ledger. */
  protected _prepareGet(surplus: unknown[]): Prepared<number> {
    return { ...this._prepareQuery("balance", {}, surplus), _result: ({ reply }) => Object(reply).balance ?? reply };
  }

  protected async *_events<Event extends { revision: number }>(
    options: _CallOptions & { after?: number },
    surplus: unknown[],
  ): AsyncIterableIterator<Event> {
    checkSurplus(surplus);
    checkOptions(options, ["after", "signal"]);
    for (let { after = 0 } = options; ; ) {
      const page = await this._caller.perform<{ events: Event[]; more: boolean }>({
        method: "GET",
        path: `${this._path}/events${search({ after, limit: 1_024 })}`,
        member: "events",
        signal: options.signal,
      });
      yield* page.events;
      if (!page.more) return;
      // A page is empty if the program's upcasts drop all of its events.
      after = page.events.at(-1)?.revision ?? after + 1;
    }
  }

  /** A node measures the time, because the caller's clock may differ from the shard's. */
  protected async _ttl(name: string, options: _CallOptions, surplus: unknown[]): Promise<number | null> {
    checkSurplus(surplus);
    checkOptions(options, ["signal"]);
    const path = `/v1/timers/${this._kind}/${encodeURIComponent(this._id)}`;
    const request = { method: "GET", path, member: "timers", isQuick: true, signal: options.signal };
    const { timers } = await this._caller.perform<{ timers: { name?: string; dueInMilliseconds: number }[] }>(request);
    const expiry = timers.find((timer) => timer.name === name);
    return expiry ? Math.ceil(Number(expiry.dueInMilliseconds) / 1_000) : null;
  }

  protected async _erase(options: SendOptions, surplus: unknown[]): Promise<Erased> {
    checkSurplus(surplus);
    checkOptions(options, ["key", "signal"]);
    const command = this._command("erase", { key: options.key });
    if (mayBeForgotten(command)) await requireRemembered(this._caller, command, [this._id], options.signal);
    return this._caller.perform(
      { method: "DELETE", path: this._path, member: "receipt", fields: keyField(command), signal: options.signal },
      command,
    );
  }
}

// The calls for all entities of a kind.

/** All entities of a kind. Call it with an id to get one of them. */
export interface Kind<Item, State, Event> {
  (id: string): Item;
  /**
   * Lists the entities with events, or `limit` of them. `where` is a condition on id, tag, revision and the state,
   * and `params` has the values of its parameters: `{ where: "balance < :limit", params: { limit: 10 } }`
   */
  entities(options?: _ListOptions): AsyncIterableIterator<Listed<State>>;
  /** As `entities`, with a value in place of each state: members, as "title,free", or an expression. */
  select<Result = unknown>(value: string, options?: _ListOptions): AsyncIterableIterator<Listed<Result>>;
  /**
   * Counts the entities with events. `sum`, `min`, `max` and `groupBy` each name a member of the state, or are an
   * expression.
   */
  aggregate(options?: _AggregateOptions): Promise<Aggregated>;
  /** The stored events up to now, after a position or from the oldest one on. */
  events(options?: FeedOptions): AsyncIterableIterator<Event>;
  /**
   * The stored events and then new ones as they happen, without end. Reconnects if necessary. `after: "now"` skips
   * the existing events.
   */
  follow(options?: FeedOptions): AsyncIterableIterator<Event>;
}

interface _Page<State> {
  entities: Array<Listed<State>>;
  next: string | null;
}

function kindOf<Item, State, Event>(
  cluster: Cluster,
  name: string,
  entity: new (cluster: Cluster, kind: string, id: string) => Item,
): Kind<Item, State, Event> {
  const caller = cluster._caller;
  // A list or an aggregate may have to visit every entity.
  function scan<Result>(path: string, member: string, { signal }: _CallOptions) {
    return caller.perform<Result>({ method: "GET", path, member, signal, answerMilliseconds: Infinity });
  }
  const filters = (options: _Filters) =>
    Object.fromEntries(_filters.map((name) => [name, filter(name, options[name])]));

  function filter(name: string, value: string | false | undefined): string | undefined {
    // False comes from `isWanted && "…"`.
    if (value === undefined || value === null || value === false) return undefined;
    requireText(name, value);
    return value;
  }

  async function* select<Result>(
    value: string | undefined,
    options: _ListOptions = {},
    ...surplus: []
  ): AsyncIterableIterator<Listed<Result>> {
    checkSurplus(surplus);
    checkOptions(options, [..._filters, "params", "orderBy", "limit", "signal"]);
    if (options.orderBy && options.limit === undefined) throw new RangeError("orderBy needs a limit, of at most 1,024");
    let left = within("limit", options.limit ?? Infinity, 0, Infinity);
    for (let after: string | undefined; left > 0; ) {
      const choices = {
        ...filters(options),
        params: encodedParams(options.params),
        select: value,
        "order-by": options.orderBy,
        limit: options.orderBy ? left : Math.min(left, 1_024),
        after,
      };
      const page: _Page<Result> = await scan(`/v1/entities/${name}${search(choices)}`, "entities", options);
      yield* page.entities;
      if (page.next === null) return;
      after = page.next;
      left -= page.entities.length;
    }
  }

  async function aggregate(options: _AggregateOptions = {}, ...surplus: []): Promise<Aggregated> {
    checkSurplus(surplus);
    checkOptions(options, [..._filters, "params", "sum", "min", "max", "groupBy", "signal"]);
    const choices = {
      ...filters(options),
      params: encodedParams(options.params),
      sum: options.sum,
      min: options.min,
      max: options.max,
      "group-by": options.groupBy ?? undefined,
    };
    return scan<Aggregated>(`/v1/aggregates/${name}${search(choices)}`, "count", options);
  }

  function item(id: string, ...surplus: []): Item {
    checkSurplus(withoutIndex(surplus));
    return new entity(cluster, name, id);
  }

  return Object.assign(item, {
    entities: (options?: _ListOptions, ...surplus: []) => select<State>(undefined, options, ...surplus),
    select,
    aggregate,
    events: (options: FeedOptions = {}, ...surplus: []) => feedEvents<Event>(caller, name, options, surplus),
    follow: (options: FeedOptions = {}, ...surplus: []) => followFeed<Event>(caller, name, options, surplus),
  });
}

// The short forms of the built-in kinds' commands, which take an amount in place of the body.

interface _Limits {
  /** A negative amount is refused if the balance would end below this. */
  min?: number | null;
  /** A positive amount is refused if the balance would end above this. */
  max?: number | null;
  /** Starts a window of so many seconds, at whose end the balance returns to 0. A running window keeps its end. */
  expiresIn?: number | null;
  /** In place of `expiresIn`: the window ends with the current period of the UTC calendar. */
  per?: "minute" | "hour" | "day" | "month" | null;
}

/** The limits go into the options if the first argument is the amount, and otherwise into the body. */
type _AddArguments<_Body, _Options> =
  | [by: number, options?: _Options & _Limits]
  | [body: _Body, options?: _Options];

/**
 * Only a call without arguments adds 1, and an amount that is undefined throws. The type allows one, because programs
 * rely on the optional parameter in their interfaces and mocks.
 */
type _IncrementArguments<_Body, _Options> = [
  by?: number | _Body | undefined,
  options?: (_Options & _Limits) | undefined,
];

type _SetArguments<_Body, _Options> = [to: number | _Body, options?: _Options | undefined];

/** The name, body, options and surplus arguments of a command whose first argument is the amount or the whole body. */
function amountArguments(
  kind: "counter" | "ledger",
  command: "increment" | "add" | "set",
  given: readonly unknown[],
): [name: _CommandName, body: unknown, options: _PrepareOptions, surplus: unknown[]] {
  let [body, options = {}, ...surplus] = given as [unknown?, SendOptions?];
  // A node rejects the other commands without an amount. In a batch, that fails only their own part.
  if (command === "increment") body = given.length === 0 ? 1 : required("the amount of “increment”", body);
  if (typeof body !== "object") {
    const fields = command === "set" ? [] : ["min", "max", "expiresIn", "per", ...(kind === "ledger" ? ["note"] : [])];
    checkOptions(options, [...fields, "key", "ifRevision", "waitSeconds", "signal"]);
    const { key, ifRevision, waitSeconds, signal, ...limits } = options;
    [body, options] = [
      { [command === "set" ? "to" : "by"]: body, ...limits },
      { key, ifRevision, waitSeconds, signal },
    ];
  }
  // A token or a node of the previous release may tell `increment` from `add`.
  const isPlain =
    isRecord(body) && Object.entries(body).every(([name, value]) => name === "by" || (value ?? null) === null);
  const isAdd = command === "increment" && !(kind === "counter" && isPlain);
  return [isAdd ? { called: command, sent: "add" } : command, body, options as _PrepareOptions, surplus];
}

"""###
