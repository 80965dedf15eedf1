// Written by clients/print from the output of `holdfast client`: do not edit it.

import { type _AddArguments, type _IncrementArguments, type _SetArguments, amountArguments } from "./amounts.js";
import { optionalBody } from "./arguments.js";
import type { _AtomicOptions, _AtomicRequests, _AtomicResults } from "./atomic.js";
import { Cluster, Entity } from "./entities.js";
import type { Refused } from "./errors.js";
import { kindOf } from "./kinds.js";
import type { _BatchOptions, _CallOptions, _PrepareOptions, AskOptions, SendOptions } from "./options.js";
import { type _Estimates, LedgerReservation, type LedgerReservationOptions } from "./reservations.js";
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
  /** Adds `by` within the limits. The refusal is CounterRefusal. */
  async add(...given: _AddArguments<CounterAdd, SendOptions>): Promise<Receipt<number>> {
    return this._send(...amountArguments("counter", "add", given));
  }
  /** As `add`, but adds 1 without an amount. The refusal is CounterRefusal. */
  async increment(...given: _IncrementArguments<CounterIncrement, SendOptions>): Promise<Receipt<number>> {
    return this._send(...amountArguments("counter", "increment", given));
  }
  /** Sets the balance, and replies with the previous one. The refusal is any. */
  async set(...given: _SetArguments<CounterSet, SendOptions>): Promise<Receipt<number>> {
    return this._send(...amountArguments("counter", "set", given));
  }
  async balance(body: Record<string, never> = {}, options: AskOptions = {}, ...surplus: []): Promise<number> {
    return this._ask("balance", optionalBody(body), options, surplus);
  }
  /** The balance. */
  async get(options: AskOptions = {}, ...surplus: []): Promise<number> {
    return this.balance({}, options, ...surplus);
  }
  /** The seconds until the balance returns to 0, rounded up. Null if no window is running. */
  ttl(options: _CallOptions = {}, ...surplus: []): Promise<number | null> {
    return this._ttl("expiry", options, surplus);
  }
  /** Its commands and queries, for a batch. */
  get prepare() {
    return {
      add: (...given: _AddArguments<CounterAdd, _PrepareOptions>) => this._prepareCommand<number>(...amountArguments("counter", "add", given)),
      increment: (...given: _IncrementArguments<CounterIncrement, _PrepareOptions>) => this._prepareCommand<number>(...amountArguments("counter", "increment", given)),
      set: (...given: _SetArguments<CounterSet, _PrepareOptions>) => this._prepareCommand<number>(...amountArguments("counter", "set", given)),
      balance: (body: Record<string, never> = {}, ...surplus: []) => this._prepareQuery<number>("balance", optionalBody(body), surplus),
      get: (...surplus: []) => this._prepareGet(surplus),
    };
  }
  /** Its events up to now, after a revision or from the first one on. */
  events(options: _CallOptions & { after?: number } = {}, ...surplus: []): AsyncIterableIterator<Recorded<CounterEvent>> {
    return this._events(options, surplus);
  }
  /** Erases its state and events on all nodes. */
  erase(options: _CallOptions & { key?: string } = {}, ...surplus: []): Promise<Erased> {
    return this._erase(options, surplus);
  }
}

export class Ledger extends Entity<LedgerState> {
  /** Adds `by` within the limits. The refusal is LedgerRefusal. */
  async add(...given: _AddArguments<LedgerAdd, SendOptions & { note?: string }>): Promise<Receipt<LedgerAddReply>> {
    return this._send(...amountArguments("ledger", "add", given));
  }
  /** As `add`, but adds 1 without an amount. The refusal is LedgerRefusal. */
  async increment(...given: _IncrementArguments<LedgerAdd, SendOptions & { note?: string }>): Promise<Receipt<LedgerAddReply>> {
    return this._send(...amountArguments("ledger", "increment", given));
  }
  /** The refusal is LedgerRefusal. */
  async reserve(body: LedgerReserve, options: SendOptions = {}, ...surplus: []): Promise<Receipt<LedgerReserveReply>> {
    return this._send("reserve", body, options, surplus);
  }
  /** The refusal is LedgerRefusal. */
  async settle(body: LedgerSettle, options: SendOptions = {}, ...surplus: []): Promise<Receipt<LedgerSettleReply>> {
    return this._send("settle", body, options, surplus);
  }
  /** The refusal is LedgerRefusal. */
  async release(body: LedgerRelease, options: SendOptions = {}, ...surplus: []): Promise<Receipt<LedgerReleaseReply>> {
    return this._send("release", body, options, surplus);
  }
  async balance(body: Record<string, never> = {}, options: AskOptions = {}, ...surplus: []): Promise<LedgerBalanceReply> {
    return this._ask("balance", optionalBody(body), options, surplus);
  }
  async holds(body: LedgerHolds = {}, options: AskOptions = {}, ...surplus: []): Promise<LedgerHoldsReply> {
    return this._ask("holds", optionalBody(body), options, surplus);
  }
  async undelivered(body: LedgerUndelivered = {}, options: AskOptions = {}, ...surplus: []): Promise<LedgerUndeliveredReply> {
    return this._ask("undelivered", optionalBody(body), options, surplus);
  }
  async attempts(body: LedgerAttempts = {}, options: AskOptions = {}, ...surplus: []): Promise<LedgerAttemptsReply> {
    return this._ask("attempts", optionalBody(body), options, surplus);
  }
  /** The balance. */
  async get(options: AskOptions = {}, ...surplus: []): Promise<number> {
    return (await this.balance({}, options, ...surplus)).balance;
  }
  /** The seconds until the balance returns to 0, rounded up. Null if no window is running. */
  ttl(options: _CallOptions = {}, ...surplus: []): Promise<number | null> {
    return this._ttl("window", options, surplus);
  }
  /** Its commands and queries, for a batch. */
  get prepare() {
    return {
      add: (...given: _AddArguments<LedgerAdd, _PrepareOptions & { note?: string }>) => this._prepareCommand<LedgerAddReply>(...amountArguments("ledger", "add", given)),
      increment: (...given: _IncrementArguments<LedgerAdd, _PrepareOptions & { note?: string }>) => this._prepareCommand<LedgerAddReply>(...amountArguments("ledger", "increment", given)),
      reserve: (body: LedgerReserve, options: _PrepareOptions = {}, ...surplus: []) => this._prepareCommand<LedgerReserveReply>("reserve", body, options, surplus),
      settle: (body: LedgerSettle, options: _PrepareOptions = {}, ...surplus: []) => this._prepareCommand<LedgerSettleReply>("settle", body, options, surplus),
      release: (body: LedgerRelease, options: _PrepareOptions = {}, ...surplus: []) => this._prepareCommand<LedgerReleaseReply>("release", body, options, surplus),
      balance: (body: Record<string, never> = {}, ...surplus: []) => this._prepareQuery<LedgerBalanceReply>("balance", optionalBody(body), surplus),
      holds: (body: LedgerHolds = {}, ...surplus: []) => this._prepareQuery<LedgerHoldsReply>("holds", optionalBody(body), surplus),
      undelivered: (body: LedgerUndelivered = {}, ...surplus: []) => this._prepareQuery<LedgerUndeliveredReply>("undelivered", optionalBody(body), surplus),
      attempts: (body: LedgerAttempts = {}, ...surplus: []) => this._prepareQuery<LedgerAttemptsReply>("attempts", optionalBody(body), surplus),
      get: (...surplus: []) => this._prepareGet(surplus),
    };
  }
  /** Its events up to now, after a revision or from the first one on. */
  events(options: _CallOptions & { after?: number } = {}, ...surplus: []): AsyncIterableIterator<Recorded<LedgerEvent>> {
    return this._events(options, surplus);
  }
  /** Erases its state and events on all nodes. */
  erase(options: _CallOptions & { key?: string } = {}, ...surplus: []): Promise<Erased> {
    return this._erase(options, surplus);
  }
}

/** The entities of the program. */
export class Client extends Cluster {
  readonly counter = kindOf<Counter, CounterState, CounterEvent>(this, "counter", Counter);
  readonly ledger = kindOf<Ledger, LedgerState, LedgerEvent>(this, "ledger", Ledger);

  /**
   * Sends any number of requests in parts, not atomically. Returns each one's result or refusal, in order. After
   * any other error, it throws an `IncompleteBatch`, which has all results.
   */
  batch<Result>(
    requests: Iterable<Prepared<Result>>, options: _BatchOptions = {}, ...surplus: []
  ): Promise<Array<Result | Refused>> {
    return this._batch(requests, options, surplus);
  }

  /** Applies all commands or none, or runs all queries at one instant. The ids must share a tag. */
  atomic<_Requests extends _AtomicRequests>(
    requests: _Requests, options: _AtomicOptions = {}, ...surplus: []
  ): Promise<_AtomicResults<_Requests>> {
    return this._atomic(requests, options, surplus);
  }

  /** Waits up to one timeout for settlements, and then throws an `OutcomeUnknown` that names the rest. */
  close(): Promise<void> {
    return this._close();
  }

  /**
   * Reserves on all these ledgers or on none, runs `work`, and settles the cost that it sets. If `work` throws,
   * or sets no cost, the holds are released. If the process dies, they run out.
   */
  reserve<Result>(
    estimates: _Estimates,
    work: (hold: LedgerReservation) => Result | Promise<Result>,
    options: LedgerReservationOptions = {},
    ...surplus: []
  ): Promise<Result> {
    return LedgerReservation._run(this, estimates, work, options, surplus);
  }

  /** As `reserve`, for work that outlives a function. End the reservation with `settle` or `release`. */
  openReservation(
    estimates: _Estimates, options: LedgerReservationOptions = {}, ...surplus: []
  ): Promise<LedgerReservation> {
    return LedgerReservation._open(this, estimates, options, surplus);
  }
}
