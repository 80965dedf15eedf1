// One request to one node: when it is given up, and what its answer means.

import type { ErrorDetails } from "./errors.js";
import { type _Connections, type _Exchange, type _Incoming, exchangeWithFetch } from "./exchanges.js";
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

/** What Node.js says about a failed request. */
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

interface _Answer extends _Incoming {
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
export class _Attempt {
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
export function documentOf({ status, header, text }: _Answer, member: string | undefined): object {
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
