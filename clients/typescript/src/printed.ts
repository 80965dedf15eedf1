// Written by clients/print from the output of `holdfast client`: do not edit it.

import type { _AtomicOptions, _AtomicRequests, _AtomicResults } from "./atomic.js";
import { type _AddArguments, counterArguments } from "./counters.js";
import { Cluster, Entity } from "./entities.js";
import type { HoldfastError } from "./errors.js";
import { kindOf } from "./kinds.js";
import { openHolds } from "./opening.js";
import type { _BatchOptions, _CallOptions, _PrepareOptions, AskOptions, SendOptions } from "./options.js";
import type { _Estimates, LedgerReservation, LedgerReservationOptions } from "./reservations.js";
import type { Erased, Prepared, Receipt, Recorded } from "./results.js";
import type {
  CounterAdd,
  CounterEvent,
  CounterIncrement,
  CounterSet,
  CounterState,
  LedgerAdd,
  LedgerAddReply,
  LedgerAttempts,
  LedgerAttemptsReply,
  LedgerBalanceReply,
  LedgerEvent,
  LedgerHolds,
  LedgerHoldsReply,
  LedgerRelease,
  LedgerReleaseReply,
  LedgerReserve,
  LedgerReserveReply,
  LedgerSettle,
  LedgerSettleReply,
  LedgerState,
  LedgerUndelivered,
  LedgerUndeliveredReply,
} from "./schemas.js";

export class Counter extends Entity<CounterState> {
  /** Adds `by`, and replies with the new balance. The refusal is CounterRefusal. */
  async increment(by: number | CounterIncrement = 1, options: SendOptions = {}): Promise<Receipt<number>> {
    return this._send("increment", ...counterArguments("increment", by, options));
  }
  /** Adds `by` within the limits, and replies with the new balance. The refusal is CounterAddRefusal. */
  async add(...[by, options = {}]: _AddArguments<CounterAdd, SendOptions>): Promise<Receipt<number>> {
    return this._send("add", ...counterArguments("add", by, options));
  }
  /** Sets the balance, and replies with the previous one. The refusal is any. */
  async set(to: number | CounterSet, options: SendOptions = {}): Promise<Receipt<number>> {
    return this._send("set", ...counterArguments("set", to, options));
  }
  balance(body: Record<string, never> = {}, options: AskOptions = {}): Promise<number> {
    return this._ask("balance", body, options);
  }
  /** The balance. */
  get(options: AskOptions = {}): Promise<number> {
    // Other unknown options only cause a warning, but this one would give a wrong number.
    if ("at" in options) return Promise.reject(new TypeError("“get” has no option “at”; use state({ at })"));
    return this.balance({}, options);
  }
  /** Its commands and queries, for a batch. */
  get prepare() {
    return {
      increment: (by: number | CounterIncrement = 1, options: _PrepareOptions = {}) => this._prepareCommand<number>("increment", ...counterArguments("increment", by, options)),
      add: (...[by, options = {}]: _AddArguments<CounterAdd, _PrepareOptions>) => this._prepareCommand<number>("add", ...counterArguments("add", by, options)),
      set: (to: number | CounterSet, options: _PrepareOptions = {}) => this._prepareCommand<number>("set", ...counterArguments("set", to, options)),
      balance: (body: Record<string, never> = {}) => this._prepareQuery<number>("balance", body),
      get: () => this._prepareQuery<number>("balance", {}),
    };
  }
  /** Its events up to now, after a revision or from the first one on. */
  events(options: _CallOptions & { after?: number } = {}): AsyncIterableIterator<Recorded<CounterEvent>> {
    return this._events(options);
  }
  /** Erases its state and events on all nodes. */
  erase(options: _CallOptions & { key?: string } = {}): Promise<Erased> {
    return this._erase(options);
  }
}

export class Ledger extends Entity<LedgerState> {
  /** The refusal is LedgerRefusal. */
  add(body: LedgerAdd, options: SendOptions = {}): Promise<Receipt<LedgerAddReply>> {
    return this._send("add", body, options);
  }
  /** The refusal is LedgerRefusal. */
  reserve(body: LedgerReserve, options: SendOptions = {}): Promise<Receipt<LedgerReserveReply>> {
    return this._send("reserve", body, options);
  }
  /** The refusal is LedgerRefusal. */
  settle(body: LedgerSettle, options: SendOptions = {}): Promise<Receipt<LedgerSettleReply>> {
    return this._send("settle", body, options);
  }
  /** The refusal is LedgerRefusal. */
  release(body: LedgerRelease, options: SendOptions = {}): Promise<Receipt<LedgerReleaseReply>> {
    return this._send("release", body, options);
  }
  balance(body: Record<string, never> = {}, options: AskOptions = {}): Promise<LedgerBalanceReply> {
    return this._ask("balance", body, options);
  }
  holds(body: LedgerHolds = {}, options: AskOptions = {}): Promise<LedgerHoldsReply> {
    return this._ask("holds", body, options);
  }
  undelivered(body: LedgerUndelivered = {}, options: AskOptions = {}): Promise<LedgerUndeliveredReply> {
    return this._ask("undelivered", body, options);
  }
  attempts(body: LedgerAttempts = {}, options: AskOptions = {}): Promise<LedgerAttemptsReply> {
    return this._ask("attempts", body, options);
  }
  /** Its commands and queries, for a batch. */
  get prepare() {
    return {
      add: (body: LedgerAdd, options: _PrepareOptions = {}) => this._prepareCommand<LedgerAddReply>("add", body, options),
      reserve: (body: LedgerReserve, options: _PrepareOptions = {}) => this._prepareCommand<LedgerReserveReply>("reserve", body, options),
      settle: (body: LedgerSettle, options: _PrepareOptions = {}) => this._prepareCommand<LedgerSettleReply>("settle", body, options),
      release: (body: LedgerRelease, options: _PrepareOptions = {}) => this._prepareCommand<LedgerReleaseReply>("release", body, options),
      balance: (body: Record<string, never> = {}) => this._prepareQuery<LedgerBalanceReply>("balance", body),
      holds: (body: LedgerHolds = {}) => this._prepareQuery<LedgerHoldsReply>("holds", body),
      undelivered: (body: LedgerUndelivered = {}) => this._prepareQuery<LedgerUndeliveredReply>("undelivered", body),
      attempts: (body: LedgerAttempts = {}) => this._prepareQuery<LedgerAttemptsReply>("attempts", body),
    };
  }
  /** Its events up to now, after a revision or from the first one on. */
  events(options: _CallOptions & { after?: number } = {}): AsyncIterableIterator<Recorded<LedgerEvent>> {
    return this._events(options);
  }
  /** Erases its state and events on all nodes. */
  erase(options: _CallOptions & { key?: string } = {}): Promise<Erased> {
    return this._erase(options);
  }
}

/** The entities of the program. */
export class Client extends Cluster {
  readonly counter = kindOf<Counter, CounterState, CounterEvent>(this, "counter", Counter);
  readonly ledger = kindOf<Ledger, LedgerState, LedgerEvent>(this, "ledger", Ledger);

  /** Sends any number of requests in parts, not atomically. Returns each one's result or error, in order. */
  batch<Result>(
    requests: Iterable<Prepared<Result>>, options: _BatchOptions = {},
  ): Promise<Array<Result | HoldfastError>> {
    return this._batch(requests, options);
  }

  /** Applies all commands or none, or runs all queries at one instant. The ids must share a tag. */
  atomic<_Requests extends _AtomicRequests>(
    requests: _Requests, options: _AtomicOptions = {},
  ): Promise<_AtomicResults<_Requests>> {
    return this._atomic(requests, options);
  }

  /** Waits for the settlements and releases that have begun, and logs the reservations that are still open. */
  close(): Promise<void> {
    return this._close();
  }

  /**
   * Reserves on all these ledgers or on none, runs `work`, and settles its cost. If `work` throws, the holds
   * are released; if the process dies, they run out.
   */
  reserve<Result>(
    estimates: _Estimates,
    work: (hold: LedgerReservation) => Result | Promise<Result>,
    options: LedgerReservationOptions = {},
  ): Promise<Result> {
    return openHolds(this, estimates, options).then((hold) => hold._run(work));
  }

  /** As `reserve`, for work that outlives a function. End the reservation with `settle` or `release`. */
  openReservation(
    estimates: _Estimates, options: LedgerReservationOptions = {},
  ): Promise<LedgerReservation> {
    return openHolds(this, estimates, options);
  }
}
