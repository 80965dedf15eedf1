// Chooses nodes and retries.

import { tokenField, within } from "./arguments.js";
import { HoldfastError, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import { _Connections, defaultTransport } from "./exchanges.js";
import { inexactError } from "./json.js";
import { mayBeForgotten } from "./keys.js";
import type { _CallOptions, ClusterOptions } from "./options.js";
import { _Place, _Progress, _Queue } from "./queue.js";
import { _Resender } from "./resending.js";
import type { _Command } from "./results.js";
import { now, pause } from "./timing.js";
import {
  _Attempt,
  _Failure,
  _Node,
  type _Request,
  answerMilliseconds,
  documentOf,
  patienceMilliseconds,
} from "./transport.js";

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
export class _Attempts {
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
export class _Caller {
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
