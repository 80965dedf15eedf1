// Reserves on several ledgers, and settles or releases.

import { checkOptions, newKey, within } from "./arguments.js";
import { performBatch } from "./batches.js";
import { type Cluster, Entity } from "./entities.js";
import { HoldfastError, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import type { SendOptions } from "./options.js";
import type { LedgerAlso, LedgerSettleReply } from "./printed.js";
import type { Prepared, Receipt } from "./results.js";
import { forgetOldest } from "./retries.js";
import { now } from "./transport.js";

/** What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`. */
export interface LedgerEstimate {
  by: number;
  min?: number | null;
  max?: number | null;
}

export interface LedgerReservationOptions {
  /** The call's id. Of several reservations with the same key and first ledger, at most one is charged. */
  key?: string;
  /** Seconds after which the holds run out; 300 by default. */
  releaseIn?: number;
  note?: string;
  /**
   * The longest wait for the other ledgers: 10 by default, at most 60. `receipt.unfinished` says if one is not charged.
   * Waiting keeps them from falling behind until their holds run out.
   */
  waitSeconds?: number;
}

/** By id. The first ledger remembers the key. An object moves ids such as "42" to the front, so those need a Map. */
export type _Estimates = Record<string, LedgerEstimate> | globalThis.Map<string, LedgerEstimate>;

type _Cost = number | Record<string, number>;
type _ReservationState = "open" | "settling" | "settled" | "duplicate" | "failed" | "releasing" | "released";

interface _Settlement {
  id: string;
  body: object;
  options: SendOptions;
}

// The ledger that is settled, and the most that its `also` can reach.
const ledgersMax = 17;
// How many refusing ledgers a client remembers.
const refusingMax = 10_000;

/** Copies, as the caller may change its objects before the settlement. */
function checkedEstimates(estimates: _Estimates): globalThis.Map<string, LedgerEstimate> {
  const isMap = estimates instanceof globalThis.Map;
  const entries: Array<[string, LedgerEstimate]> = isMap ? [...estimates] : Object.entries(estimates);
  const names = entries.flatMap(([, estimate]) => Object.keys(estimate));
  const unknown = names.find((name) => !["by", "min", "max"].includes(name));
  if (unknown !== undefined) throw new RangeError(`an estimate has only by, min and max, not ${unknown}`);
  within("the number of ledgers", entries.length, 1, ledgersMax);
  if (!isMap && entries.length > 1 && entries.some(([id]) => /^(0|[1-9]\d*)$/.test(id))) {
    throw new RangeError("an object does not keep the order of ids that are whole numbers: pass a Map of estimates");
  }
  return new globalThis.Map(entries.map(([id, estimate]) => [`${id}`, { ...estimate }]));
}

/** The node would refuse these only after the work is done. */
function checkedReservationOptions(options: LedgerReservationOptions): LedgerReservationOptions {
  checkOptions(options, ["key", "releaseIn", "note", "waitSeconds"]);
  const { key, waitSeconds } = options;
  if (!Number.isInteger(within("waitSeconds", waitSeconds ?? 0, 0, 60))) {
    throw new RangeError("waitSeconds is a whole number");
  }
  if (key !== undefined && !(typeof key === "string" && /^[!-~]{1,248}$/.test(key))) {
    throw new RangeError(
      `the key ${JSON.stringify(key)} is not a text of 1 to 248 visible ASCII characters, without spaces`,
    );
  }
  // No copy: a caller may learn the key during the work.
  return options;
}

/** A copy of another class's object would lack its methods. */
function plainCopy(change: LedgerAlso): LedgerAlso {
  return change?.constructor === Object ? { ...change } : change;
}

/** The commands that a reservation sends. The printed `Ledger` is in a module that needs this one. */
class _HeldLedger extends Entity<unknown> {
  prepare(command: "reserve" | "release", body: object, key: string): Prepared<Receipt<unknown>> {
    return this._prepareCommand(command, body, { key });
  }

  settle(body: unknown, options: SendOptions): Promise<Receipt<LedgerSettleReply>> {
    return this._send("settle", body, options);
  }
}

/** The holds of one paid call. */
export class LedgerReservation {
  /** New for each reservation, so that two attempts of a call never end each other's holds. */
  readonly name = newKey().slice(0, 20);
  /** Further changes that follow the charge, as { kind: "counter", id: "usage", by: 37 }. */
  also: LedgerAlso[] = [];
  note?: string;
  /** Once it is settled: the first ledger's receipt. */
  receipt?: Receipt<LedgerSettleReply> = undefined;
  private _state: _ReservationState = "open";
  private _cost: _Cost | undefined = undefined;
  private _failure: unknown = undefined;
  private _settlement: _Settlement | undefined = undefined;
  private readonly _mayBeHeld = new globalThis.Set<string>();

  /** @internal */
  constructor(
    private readonly _cluster: Cluster,
    private readonly _estimates: globalThis.Map<string, LedgerEstimate>,
    private readonly _options: LedgerReservationOptions,
  ) {
    this.note = _options.note;
  }

  /** @internal */
  static _open(cluster: Cluster, estimates: _Estimates, options: LedgerReservationOptions): Promise<LedgerReservation> {
    const hold = new LedgerReservation(cluster, checkedEstimates(estimates), checkedReservationOptions(options));
    const guarded = new globalThis.Proxy(hold, { set: (_, name, value) => hold._assign(name, value) });
    return hold._releaseIfFails(() => hold._reserve()).then(() => guarded);
  }

  /** Callers may add members of their own, even ones that hide `state`, `settle` or `release`. */
  private _assign(name: string | symbol, value: unknown): boolean {
    const isEmpty = Array.isArray(value) && value.length === 0;
    const isChange = name === "cost" || name === "note" || (name === "also" && !isEmpty);
    if (isChange && (this._state === "settling" || this._state === "settled")) {
      const advice = "For work that outlives a function, as a stream does, use openReservation() and settle()";
      throw new TypeError(`the reservation is ${this._state}, so this change would not be charged. ${advice}`);
    }
    if (name === "state") Object.defineProperty(this, name, { writable: true, enumerable: true, configurable: true });
    return globalThis.Reflect.set(this, name, value);
  }

  /** `settling` and `releasing` last until a node has answered. Only `settled` has charged something. */
  get state(): _ReservationState {
    return this._state;
  }

  /** The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate. */
  get cost(): number | Record<string, number> | undefined {
    return this._cost;
  }

  set cost(cost: number | bigint | Record<string, number> | undefined) {
    const plain = typeof cost === "bigint" ? Number(cost) : cost;
    this._amounts(plain);
    this._cost = plain;
  }

  /** Charges `cost`, once. After OutcomeUnknown or NotCommitted, call it again. */
  settle(): Promise<void> {
    if (this._state === "releasing" || this._state === "released") {
      return Promise.reject(new TypeError(`the reservation is ${this._state}, so nothing is charged: reserve again`));
    }
    if (this._state === "open") this._state = "settling";
    return this._complete(this._settle());
  }

  /** Ends the holds without a charge. After an error, call it again, or let them run out. */
  release(): Promise<void> {
    if (this._state === "settling" || this._state === "settled") {
      const advice = "To refund it, add the amount again";
      return Promise.reject(new TypeError(`the reservation is ${this._state}, so it cannot be released. ${advice}`));
    }
    if (this._state === "open") this._state = "releasing";
    return this._complete(this._release());
  }

  /** @internal */
  async _run<Result>(work: (hold: LedgerReservation) => Result | Promise<Result>): Promise<Result> {
    const result = await this._releaseIfFails(() => work(this));
    if (this._state === "open" || this._state === "settling") await LedgerReservation.prototype.settle.call(this);
    return result;
  }

  private async _releaseIfFails<Result>(step: () => Result | Promise<Result>): Promise<Result> {
    try {
      return await step();
    } catch (error) {
      if (this._state === "open") await Promise.allSettled([LedgerReservation.prototype.release.call(this)]);
      throw error;
    }
  }

  /** Lets `close` wait for the step. Its failure is logged, so it need not end the process if nobody awaits it. */
  private _complete(step: Promise<void>): Promise<void> {
    const { endings } = this._cluster._caller;
    const forget = () => endings.delete(step);
    endings.add(step);
    step.then(forget, forget);
    return step;
  }

  private _warn(error: unknown): void {
    const ledgers = [...this._estimates.keys()].join(", ");
    console.warn(`holdfast: the reservation ${this.name} on ${ledgers} is left in the state ${this._state}: ${error}`);
  }

  /** What each ledger is charged, with the sign of its estimate. */
  private _amounts(cost: _Cost | undefined): Array<{ id: string; by: number }> {
    const isById = Object.prototype.toString.call(cost) === "[object Object]";
    const ids = [...this._estimates.keys()];
    const costs = new globalThis.Map<string, unknown>(
      isById ? Object.entries(cost ?? {}) : ids.map((id) => [id, cost]),
    );
    for (const [id, amount] of costs) {
      if (!ids.includes(id)) throw new RangeError(`nothing is reserved on “${id}”`);
      if (!Number.isSafeInteger(typeof amount === "bigint" ? Number(amount) : amount) || Number(amount) < 0) {
        throw new RangeError(`a cost is a whole number without a sign, not ${amount}`);
      }
    }
    return [...this._estimates].map(([id, { by }]) => ({
      id,
      by: costs.has(id) ? Math.sign(Number(by)) * Number(costs.get(id)) : by,
    }));
  }

  private _ledger(id: string): _HeldLedger {
    return new _HeldLedger(this._cluster, "ledger", id);
  }

  /** First asks the ledgers that are refusing, one by one: holds on the others could get other calls refused. */
  private async _reserve(): Promise<void> {
    const since = (id: string) => this._cluster._caller.refusingSince.get(id) ?? Infinity;
    const ids = [...this._estimates.keys()];
    const refusing = ids.filter((id) => since(id) < Infinity).sort((one, other) => since(one) - since(other));
    for (const id of refusing) await this._reserveOn([id]);
    await this._reserveOn(ids.filter((id) => !refusing.includes(id)));
  }

  private async _reserveOn(ids: string[]): Promise<void> {
    const { refusingSince } = this._cluster._caller;
    const common = { hold: this.name, releaseIn: this._options.releaseIn, note: this.note };
    const requests = ids.map((id) =>
      this._ledger(id).prepare("reserve", { ...this._estimates.get(id), ...common }, this.name),
    );
    const results = await performBatch(this._cluster._caller, requests);
    let firstError: HoldfastError | undefined;
    for (const [place, id] of ids.entries()) {
      const result = results[place];
      const hasFailed = result instanceof HoldfastError;
      if (!hasFailed || result instanceof OutcomeUnknown) this._mayBeHeld.add(id);
      if (!hasFailed) refusingSince.delete(id);
      if (result instanceof Refused && !refusingSince.has(id)) refusingSince.set(id, now());
      if (refusingSince.size > refusingMax) forgetOldest(refusingSince);
      if (hasFailed && !firstError) {
        result.details.id = id;
        firstError = result;
      }
    }
    if (firstError) throw firstError;
  }

  private async _settle(): Promise<void> {
    try {
      if (this._state === "settling") await this._sendSettlement();
    } catch (error) {
      // Otherwise a call at the same time has got the answer.
      if (this._state === "settling") this._noteFailure(error);
      if (this._state === "settling") throw error;
    }
    if (this._state !== "settled") await Promise.allSettled([this._release()]);
    if (this._state === "failed") throw this._failure;
    if (this._state === "settled" && this._cost === undefined) this._reportMisspeltCost();
  }

  /** Only after the charge, as an earlier error would release the holds of finished work. */
  private _reportMisspeltCost(): void {
    const name = Object.keys(this).find((each) => /^costs?$/i.test(each));
    if (name === undefined) return;
    const error = new TypeError(`the estimate was charged, as “${name}” has no effect: set “cost”`);
    this._warn(error);
    throw error;
  }

  private async _sendSettlement(): Promise<void> {
    this._settlement ??= this._newSettlement();
    const { id, body, options } = this._settlement;
    this.receipt = await this._ledger(id).settle(body, options);
    this._state = "settled";
  }

  /** A copy, as each repetition must send the same bytes. */
  private _newSettlement(): _Settlement {
    const [first, ...others] = this._amounts(this._cost ?? {});
    if (!first) throw new RangeError("a reservation needs a ledger");
    const also = [...others.map((change) => ({ ...change, hold: this.name })), ...this.also].map(plainCopy);
    const wait = also.length > 0 ? (this._options.waitSeconds ?? 10) : 0;
    const options = { key: `settle:${this._options.key ?? this.name}`, waitSeconds: wait > 0 ? wait : undefined };
    const body = { hold: this.name, by: first.by, note: this.note, also };
    return { id: first.id, body, options };
  }

  private _noteFailure(error: unknown): void {
    // Only another reservation's settlement can have used the key.
    if (error instanceof HoldfastError && ["request-id-conflict", "erased"].includes(error.code)) {
      this._state = "duplicate";
      return;
    }
    if (!(error instanceof OutcomeUnknown || error instanceof NotCommitted)) {
      this._state = "failed";
      this._failure = error;
    }
    this._warn(error);
  }

  private async _release(): Promise<void> {
    const ids = [...this._mayBeHeld];
    const requests = ids.map((id) => this._ledger(id).prepare("release", { hold: this.name }, `release:${this.name}`));
    const results = await performBatch(this._cluster._caller, requests);
    let firstError: HoldfastError | undefined;
    for (const [place, id] of ids.entries()) {
      const result = results[place];
      // These two mean that the hold is gone.
      if (result instanceof HoldfastError && !["refused", "erased"].includes(result.code)) firstError ??= result;
      else this._mayBeHeld.delete(id);
    }
    if (this._mayBeHeld.size > 0) {
      this._warn(firstError);
      throw firstError;
    }
    if (this._state === "releasing") this._state = "released";
  }
}
