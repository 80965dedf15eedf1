// One request to one node: when it is given up, and what its answer means.

import type { ErrorDetails } from "./errors.js";
import { decoded } from "./json.js";
import type { _CallOptions } from "./options.js";
import type { _Place, _Progress, _Queue } from "./queue.js";
import { now, onAbort } from "./timing.js";

// A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
export const answerMilliseconds = 12_000;
const silenceMilliseconds = 45_000;
// After so long without an answer, the node is asked whether it is ready. It has as long again to say so.
export const patienceMilliseconds = 500;
const streamPatienceMilliseconds = 2_000;
// After so many ticks without an answer, a request makes room for those that wait for a connection.
const slowTicks = 10;

// When a connection breaks, a browser sends the request again by itself. So any answer may be that of a second attempt.
export const isBrowser = "document" in globalThis || "importScripts" in globalThis;

/** What Node.js adds to an error of `fetch`. */
interface _Cause {
  code?: string;
  syscall?: string;
  message?: string;
  errors?: _Cause[];
}

export interface _Request extends _CallOptions {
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

interface _Answer {
  response: Response;
  text: string;
  /** The lines of an event stream that is still open. */
  lines?: AsyncIterableIterator<string>;
}

/** How one attempt failed. An error without a code does not say what happened. */
export class _Failure {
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
export class _Node {
  avoidedUntil = 0;
  /** What its last check said. */
  isReady = true;
  /** Since when it owes an answer to a check; infinite if it owes none. */
  askedSince = Infinity;
  /** When its last check ended; infinite while one is under way. */
  checkedAt = -Infinity;

  constructor(
    readonly url: string,
    readonly queue: _Queue,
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
export class _Attempt {
  readonly began = now();
  isUntrusted = false;
  /** Why this client has given the attempt up. */
  reason: string | undefined;
  place: _Place | undefined;
  /** Whether it makes room by being sent again later. Otherwise it keeps its connection, beyond the bound. */
  mayGiveWay = false;
  hasGivenWay = false;
  private ticks = 0;
  private readonly abort = new AbortController();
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
  }

  private get tick(): number {
    return Math.max(10, this.caller.patience / 5);
  }

  async exchange(request: _Request): Promise<_Answer | _Failure> {
    const headers = { ...this.caller.fields, ...request.fields };
    // Some frameworks replace `fetch` by one that caches.
    const options = {
      method: request.method,
      body: request.body,
      headers,
      redirect: "manual",
      cache: "no-store",
    } as const;
    new Request(this.node.url, options); // Throws if the request is invalid.
    try {
      const response = await this.watched(
        fetch(this.node.url + request.path, { ...options, signal: this.abort.signal }),
      );
      const isStream =
        !request.member &&
        response.status === 200 &&
        response.headers.get("Content-Type")?.startsWith("text/event-stream");
      return isStream
        ? { response, text: "", lines: this.lines(response) }
        : { response, text: await this.watched(response.text()) };
    } catch (error) {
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
    const advice = this.isUntrusted ? ". Check the host's name, and name your CA in NODE_EXTRA_CA_CERTS" : "";
    const message = `${this.node.url}: ${this.reason ?? (cause?.message || cause?.code || error)}${advice}`;
    return new _Failure(0, { message }, !isUnconnected && !this.isUntrusted);
  }

  private async watched<Result>(step: Promise<Result>): Promise<Result> {
    const timer = setInterval(() => this.watch(), this.tick);
    const stopListening = onAbort(this.signal, () => this.abort.abort());
    if (this.signal?.aborted) this.abort.abort();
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
      this.reason = isLate ? "timed out" : this.node.isReady ? "it does not answer" : "it is not ready";
      this.abort.abort();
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
    this.reason = "its answer was slow, and other calls needed the connection";
    this.abort.abort();
  }

  /** Complete lines, until the connection is lost or silent. */
  private async *lines(response: Response): AsyncIterableIterator<string> {
    if (!response.body) return;
    const reader = response.body.getReader();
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
        rest = lines.pop() ?? "";
        yield* lines;
      }
    } finally {
      this.abort.abort();
    }
  }
}

/** A node's document. Its error, and anything from a proxy, is a `_Failure`. */
export function documentOf({ response, text }: _Answer, member: string | undefined, isExact: boolean): object {
  const { status, headers } = response;
  const isSuccess = status === 200 || status === 202;
  const seconds = headers.get("Retry-After") ?? "";
  const retryAfter = /^\d+$/.test(seconds) ? Number(seconds) * 1_000 : undefined;
  let document: { error?: ErrorDetails; [member: string]: unknown } | undefined;
  try {
    document = decoded(text, isExact);
  } catch {
    // It is not from a node.
  }
  if (isSuccess && member && document?.[member] !== undefined) {
    return headers.get("Idempotent-Replayed") === "true" && ("reply" in document || member === "results")
      ? { ...document, replayed: true }
      : document;
  }
  const details = document?.error;
  if (!isSuccess && typeof details?.code === "string" && typeof details.requestID === "string") {
    return new _Failure(status, details, true, retryAfter);
  }
  const message = `HTTP status ${status}, not from a node: ${text.slice(0, 200)}`;
  // A proxy gives these two instead of forwarding a request. Any other status may follow a commit.
  const code = status === 413 ? "too-large" : status === 429 ? "overloaded" : undefined;
  return new _Failure(isSuccess ? 0 : status, code ? { code, message } : { message }, true, retryAfter);
}
