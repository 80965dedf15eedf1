// Reserves on several ledgers, and settles or releases.

import { checkOptions, randomHex, required, requireText, warnOnce, within } from "./arguments.js";
import { performBatch } from "./batches.js";
import { type Cluster, Entity } from "./entities.js";
import { HoldfastError, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import { fence, ledgersToFence } from "./fences.js";
import { keyMark } from "./keys.js";
import { storableNote } from "./notes.js";
import type { _CallOptions, SendOptions } from "./options.js";
import { _Payment, type _ReserveReplies, hasTag } from "./payments.js";
import type { Prepared, Receipt } from "./results.js";
import { forgetOldest } from "./retries.js";
import type { LedgerAlso, LedgerReserveReply, LedgerSettleReply } from "./schemas.js";
import { isGenerator, isStream, isUnstartedGenerator, observeWork } from "./streams.js";
import { now, onAbort } from "./timing.js";

/** What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`. */
export interface LedgerEstimate {
  by: number;
  min?: number | null;
  max?: number | null;
}

export interface LedgerReservationOptions {
  /** The call's id. It is charged once: if it is paid already, the work begins in the state `duplicate`. */
  key?: string;
  /** Seconds after which the holds run out; 300 by default. */
  releaseIn?: number;
  note?: string;
  /**
   * The longest wait for the other ledgers: 10 by default, at most 60. `receipt.unfinished` says if one is not charged.
   * Waiting keeps them from falling behind until their holds run out.
   */
  waitSeconds?: number;
  /** Refuse to settle once the holds have run out, or above an estimate. */
  strict?: boolean;
  /** Reserve in one atomic request, and settle in another. The ids must share a tag. */
  atomic?: boolean;
  /** Ends the wait for the reservation, and releases it. It stops neither the work nor a settlement. */
  signal?: _CallOptions["signal"];
}

/** By id. The first ledger gives the receipt. An object moves ids such as "42" to the front, so those need a Map. */
export type _Estimates = Record<string, LedgerEstimate> | globalThis.Map<string, LedgerEstimate>;

type _Cost = number | Record<string, number>;
type _ReservationState = "open" | "settling" | "settled" | "duplicate" | "failed" | "releasing" | "released";

/** Sends the settlement, with the same bytes each time. */
export type _Settlement = () => Promise<Receipt<LedgerSettleReply>>;
export type _Amounts = Array<{ id: string; by: number | bigint }>;

// As many as one batch and one `also` take.
const ledgersMax = 1_000;
export const releaseInDefault = 300;
const releaseInMax = 366 * 86_400;
// The first ledger decides a strict settlement. The other holds last so much longer, as it reaches them later.
const deliverySeconds = 60;
const tooLate =
  "the reservation has ended, so this change would not be charged. For work that outlives a function, as a stream " +
  "does, use openReservation() and settle()";
// How many refusing ledgers a client remembers.
const refusingMax = 10_000;
// How often holds are renewed, and how often an attempt changes its first ledger, before the client gives that up.
export const renewalsMax = 3;
const reorderingsMax = 8;
export const ranOut =
  "reserving repeatedly took longer than releaseIn, so the work was not started: retry, or raise releaseIn";
const differentOrders = "concurrent attempts have not agreed on the first ledger, so the work was not started: retry";
const unreadStream =
  "the work returned a generator, which is an unread stream, without setting a cost, so nothing was charged. To " +
  "charge as it is read, use openReservation() and settle(). To charge in advance, set hold.cost";
const chargedInAdvance =
  "without setting a cost, so its estimate is charged now. To charge as it is read, use openReservation() and settle()";
const otherAttemptFailed = "another attempt was settling under this key, but has not paid: call settle() again";
// Reports the reservations that are collected while they are open. Some runtimes lack it.
const droppedReservations =
  globalThis.FinalizationRegistry &&
  new globalThis.FinalizationRegistry<[globalThis.Map<string, string>, string]>(([open, id]) => {
    if (open.has(id)) console.warn(`${open.get(id)}it was dropped without settle() or release()`);
    open.delete(id);
  });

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
  for (const [id, estimate] of entries) {
    // An object converts a missing ID, as in `{ [customer.id]: … }`, to this name.
    requireText("an id", !isMap && id === "undefined" ? undefined : id);
    required(`the estimate for “${id}”`, estimate.by);
  }
  return new globalThis.Map(entries.map(([id, estimate]) => [`${id}`, { ...estimate }]));
}

/** The node would refuse these only after the work is done. */
function checkedReservationOptions(
  options: LedgerReservationOptions,
  estimates: LedgerEstimate[],
): LedgerReservationOptions {
  checkOptions(options, ["key", "releaseIn", "note", "waitSeconds", "strict", "atomic", "signal"], estimates);
  const { key, waitSeconds } = options;
  // False comes from `isWanted && 5`, and means no wait.
  if ((waitSeconds as unknown) !== false && !Number.isInteger(within("waitSeconds", waitSeconds ?? 0, 0, 60))) {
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
function plainCopy(change: object): object {
  return change?.constructor === Object ? { ...change } : change;
}

/** A view, as the caller may use its own object again. It may also empty a list for that. */
function unchangeable(value: unknown): unknown {
  const isPlain = Array.isArray(value) || (value as object | undefined)?.constructor === Object;
  if (!isPlain) return value;
  return new globalThis.Proxy(value as object, {
    get(target, name) {
      const member = globalThis.Reflect.get(target, name);
      // A proxy must not replace the members of a frozen object.
      return Object.isFrozen(target) ? member : unchangeable(member);
    },
    set(target, name, changed) {
      if (name !== "length") throw new TypeError(tooLate);
      return globalThis.Reflect.set(target, name, changed);
    },
  });
}

/** The commands that a reservation sends. The printed `Ledger` is in a module that needs this one. */
class _HeldLedger extends Entity<unknown> {
  prepare(command: "reserve" | "settle" | "release", body: object, key?: string): Prepared<Receipt<unknown>> {
    return this._prepareCommand(command, body, { key }, []);
  }

  settle(body: unknown, options: SendOptions): Promise<Receipt<LedgerSettleReply>> {
    return this._send("settle", body, options, [], true);
  }
}

/** The holds of one paid call. */
export class LedgerReservation {
  /** New for each reservation, so that an attempt that fails does not end the holds of another. */
  readonly name: string = "";
  /** Further changes that follow the charge, as { kind: "counter", id: "usage", by: 37 }. */
  also: LedgerAlso[] = [];
  note?: string;
  /** Once it is settled: the first ledger's receipt. */
  receipt?: Receipt<LedgerSettleReply> = undefined;
  protected _id = "";
  private readonly _firstAlso = this.also;
  private readonly _firstKey: string | undefined;
  /** Whether changes are refused. */
  private _hasEnded = false;
  private _isInBlock = false;
  private _state: _ReservationState = "open";
  private _cost: _Cost | undefined = undefined;
  private _failure: unknown = undefined;
  private _settlement: _Settlement | undefined = undefined;
  private _toFence: string[] = [];
  protected readonly _mayBeHeld = new globalThis.Set<string>();

  /** @internal */
  constructor(
    protected readonly _cluster: Cluster,
    protected _estimates: globalThis.Map<string, LedgerEstimate>,
    protected readonly _options: LedgerReservationOptions,
  ) {
    this.note = _options.note;
    this._firstKey = _options.key;
    this._beginAttempt(this._firstLedger(), this._payment());
  }

  /** @internal */
  static _open(
    cluster: Cluster,
    estimates: _Estimates,
    options: LedgerReservationOptions,
    type: typeof LedgerReservation,
  ): Promise<LedgerReservation> {
    const checked = checkedEstimates(estimates);
    const hold = new type(cluster, checked, checkedReservationOptions(options, [...checked.values()]));
    const guarded = new globalThis.Proxy(hold, {
      get: (_, name) => hold._read(name),
      set: (_, name, value) => hold._assign(name, value),
    });
    const { signal } = options;
    if (signal?.aborted) return Promise.reject(signal.reason);
    return new Promise((resolve, reject) => {
      const stopListening = onAbort(signal, () => reject(signal?.reason));
      // The request goes on after an abort: a release that overtook it would leave the hold open.
      const reserving = hold._releaseIfFails(async () => {
        await hold._reserve().finally(stopListening);
        if (signal?.aborted) throw signal.reason;
        if (hold._state === "open") {
          const { openReservations } = cluster._caller;
          openReservations.set(hold._id, hold._warning(""));
          droppedReservations?.register(hold, [openReservations, hold._id], hold._mayBeHeld);
        }
        resolve(guarded);
      });
      hold._complete(reserving.catch(reject));
    });
  }

  /** A caller may use its options again for another call, or set the key only during the work. */
  protected _key(): string | undefined {
    return this._firstKey ?? this._options.key;
  }

  private _read(name: string | symbol): unknown {
    const value = globalThis.Reflect.get(this, name);
    return this._hasEnded && (name === "cost" || name === "also") ? unchangeable(value) : value;
  }

  /** In `reserve`, callers may add members of their own, even ones that hide `state`, `settle` or `release`. */
  private _assign(name: string | symbol, value: unknown): boolean {
    const isEmpty = Array.isArray(value) && value.length === 0;
    const isChange = name === "cost" || name === "note" || (name === "also" && !isEmpty);
    if (isChange && this._hasEnded) {
      // A stream's error handler may swallow the exception.
      this._warn(tooLate);
      throw new TypeError(tooLate);
    }
    // An exception has ended the work. Another one, from the caller's `finally`, would hide it.
    if (isChange && (this._state === "releasing" || this._state === "released")) this._warn(tooLate);
    if (typeof name === "string" && !(name in this)) {
      const [subject, rest] = [`the reservation's member “${name}”`, "has no effect; set cost, note or also"];
      if (!this._isInBlock) throw new TypeError(`${subject} ${rest}`);
      warnOnce(subject, rest);
    }
    if (name === "state") Object.defineProperty(this, name, { writable: true, enumerable: true, configurable: true });
    return globalThis.Reflect.set(this, name, value);
  }

  private _end(): void {
    this._hasEnded = true;
    // The caller may have kept this list in a variable.
    Object.preventExtensions(this._firstAlso);
  }

  /** Only `settled` has charged something. `duplicate` means that another reservation has paid for the key. */
  get state(): _ReservationState {
    return this._state;
  }

  /** The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate. */
  get cost(): number | Record<string, number> | undefined {
    return this._cost;
  }

  set cost(cost: number | bigint | Record<string, number> | undefined) {
    const isSmall = typeof cost === "bigint" && Number.isSafeInteger(Number(cost));
    const plain = isSmall ? Number(cost) : (cost as _Cost | undefined);
    this._amounts(plain);
    this._cost = plain;
  }

  /** Charges `cost`, once. After OutcomeUnknown or NotCommitted, call it again. */
  settle(): Promise<void> {
    if (this._state === "releasing" || this._state === "released") {
      return Promise.reject(new TypeError(`the reservation is ${this._state}, so nothing is charged: reserve again`));
    }
    if (this._state === "open") {
      this._state = "settling";
      this._end();
    }
    return this._complete(this._settle());
  }

  /** Ends the holds without a charge. After an error, call it again, or let them run out. */
  release(): Promise<void> {
    if (this._state === "settling" || this._state === "settled") {
      const advice = "To refund it, add the amount again";
      return Promise.reject(new TypeError(`the reservation is ${this._state}, so it cannot be released. ${advice}`));
    }
    this._end();
    return this._beginReleasing();
  }

  private _beginReleasing(): Promise<void> {
    if (this._state === "open") this._state = "releasing";
    return this._complete(this._release());
  }

  /** @internal */
  async _run<Result>(work: (hold: LedgerReservation) => Result | Promise<Result>): Promise<Result> {
    this._isInBlock = true;
    const { result, hasWaited } = await this._releaseIfFails(() => observeWork(() => work(this)));
    const paysEstimate = this._state === "open" && this._cost === undefined;
    if (paysEstimate && isUnstartedGenerator(work, result, hasWaited)) {
      await Promise.allSettled([this._beginReleasing()]);
      this._warn(unreadStream);
      throw new TypeError(unreadStream);
    }
    if (paysEstimate && isGenerator(result)) warnOnce("the work returned a generator", chargedInAdvance);
    if (paysEstimate && isStream(result)) warnOnce("the work returned a stream", chargedInAdvance);
    if (this._state === "open" || this._state === "settling") await LedgerReservation.prototype.settle.call(this);
    return result;
  }

  private async _releaseIfFails<Result>(step: () => Result | Promise<Result>): Promise<Result> {
    try {
      return await step();
    } catch (error) {
      if (this._state === "open") await Promise.allSettled([this._beginReleasing()]);
      throw error;
    }
  }

  /** Lets `close` wait for the step. Its failure is logged, so it need not end the process if nobody awaits it. */
  private _complete(step: Promise<void>): Promise<void> {
    const { endings, openReservations } = this._cluster._caller;
    openReservations.delete(this._id);
    droppedReservations?.unregister(this._mayBeHeld);
    const forget = () => endings.delete(step);
    endings.add(step);
    step.then(forget, forget);
    return step;
  }

  protected _warn(error: unknown): void {
    console.warn(this._warning(error));
  }

  private _warning(error: unknown): string {
    const ledgers = [...this._estimates.keys()].join(", ");
    return `holdfast: the reservation ${this.name} on ${ledgers} is left in the state ${this._state}: ${error}`;
  }

  /** What each ledger is charged, with the sign of its estimate. */
  private _amounts(cost: _Cost | undefined): _Amounts {
    const isById = Object.prototype.toString.call(cost) === "[object Object]";
    const ids = [...this._estimates.keys()];
    const costs = new globalThis.Map<string, unknown>(
      isById ? Object.entries(cost ?? {}) : ids.map((id) => [id, cost]),
    );
    for (const [id, amount] of costs) {
      const estimate = this._estimates.get(id);
      if (!estimate) throw new RangeError(`nothing is reserved on “${id}”`);
      if (!(typeof amount === "bigint" || Number.isSafeInteger(amount)) || Number(amount) < 0) {
        throw new RangeError(`a cost is a whole number without a sign, not ${amount}`);
      }
      if (this._options.strict && (amount as number) > (estimate.by < 0 ? -estimate.by : estimate.by)) {
        throw new RangeError(`the cost ${amount} is above the estimate for “${id}”, and the reservation is strict`);
      }
    }
    return [...this._estimates].map(([id, { by }]) => {
      const amount = costs.get(id) as number | bigint | undefined;
      if (amount === undefined) return { id, by };
      return { id, by: by < 0 ? -amount : amount };
    });
  }

  protected _ledger(id: string): _HeldLedger {
    return new _HeldLedger(this._cluster, "ledger", id);
  }

  /** It has no time, so it is sent at any age. That is safe, because a hold ends only once. */
  protected _stepKey(step: string): string {
    return `${keyMark}${step}:${this._id}`;
  }

  protected _settlementKey(): string {
    const key = this._key();
    return key === undefined ? this._stepKey("settle") : `settle:${key}`;
  }

  private _payment(): _Payment | undefined {
    const key = this._key();
    return key === undefined ? undefined : new _Payment(this._cluster._caller, key, this._estimates);
  }

  private _firstLedger(): string {
    return this._estimates.keys().next().value as string;
  }

  protected _beginAttempt(first: string, payment: _Payment | undefined): void {
    const entries = [...this._estimates];
    this._estimates = new globalThis.Map([...entries.filter(([id]) => id === first), ...entries]);
    this._id = randomHex().slice(0, 20);
    // The name is read-only for callers, who see only that of the last attempt.
    Object.assign(this, { name: payment?.holdName(this._id, first) ?? this._id });
  }

  private async _reserve(): Promise<void> {
    if (await this._holdUnlessPaid()) return;
    this._state = "duplicate";
    await Promise.allSettled([this._release()]);
  }

  /** Returns true once all holds are known to be live, and false if the call is paid already. */
  protected async _holdUnlessPaid(): Promise<boolean> {
    const payment = this._payment();
    // Even without a key, because the caller may set one during the work.
    this._toFence = await ledgersToFence(this._cluster._caller, [...this._estimates.keys()]);
    let renewals = 0;
    let reorderings = 0;
    for (;;) {
      const first = this._firstLedger();
      // A hold starts after its request is sent, so this needs no comparison with a node's clock.
      const liveUntil = now() + 1000 * Number(this._options.releaseIn ?? releaseInDefault);
      let replies: _ReserveReplies;
      try {
        replies = await this._reserveOnAll(this._stepKey(`reserve-${renewals}`));
      } catch (error) {
        if (!(mayBePaid(error) && payment)) throw error;
        if (await payment.isMade(first)) return false;
        if (await this._changeGroup(payment)) continue;
        throw error;
      }
      if (payment) {
        const ordersDiffer = (await payment.firstLedgersInUse(replies)).some((id) => id !== first);
        // The key is looked up last: a settlement that comes after that finds these holds, and ends them.
        if (await payment.isMade(first)) return false;
        if (ordersDiffer && reorderings < reorderingsMax) {
          reorderings += 1;
          await this._followOtherAttempts(payment, replies);
          continue;
        }
        if (await this._changeGroup(payment)) continue;
        // Two attempts that settle on different ledgers would both apply the changes in `also`.
        if (ordersDiffer && reorderings > reorderingsMax) {
          throw new NotCommitted(0, { code: "unavailable", message: differentOrders, id: first });
        }
        if (ordersDiffer) {
          await this._endAttempts(payment.attemptsElsewhere(first));
          // Another attempt may have ended this one in the same way, so it renews its holds and looks again.
          reorderings += 1;
          renewals += 1;
          continue;
        }
      }
      if (now() < liveUntil) return true;
      if (renewals >= renewalsMax) throw new NotCommitted(0, { code: "timed-out", message: ranOut, id: first });
      // Reserving again extends a live hold, and checks the limits for one that has expired.
      renewals += 1;
    }
  }

  /** Begins a new attempt if this one shares its group with another call. That happens at most once. */
  private async _changeGroup(payment: _Payment): Promise<boolean> {
    if (this.name.startsWith(payment.prefix)) return false;
    await this._release();
    this._beginAttempt(this._firstLedger(), payment);
    return true;
  }

  /** Overlapping attempts must settle on the same ledger, whose key then admits only one of them. */
  private async _followOtherAttempts(payment: _Payment, replies: _ReserveReplies): Promise<void> {
    await this._release();
    // The others may have withdrawn too. Then all of them choose the same ledger.
    const [first] = await payment.firstLedgersInUse(replies);
    this._beginAttempt(first ?? payment.defaultFirstLedger(), payment);
  }

  /**
   * Releases the holds of attempts that do not follow, as they may have died. They then cannot settle.
   *
   * Each one's first ledger comes first, because the attempt must stay visible for as long as it can settle.
   */
  private async _endAttempts(attempts: Array<[hold: string, first: string]>): Promise<void> {
    for (const [hold, first] of attempts) {
      for (const ids of [[first], [...this._estimates.keys()].filter((id) => id !== first)]) {
        const requests = ids.map((id) => this._ledger(id).prepare("release", { hold }));
        const results = await performBatch(this._cluster._caller, requests, undefined, true);
        const error = results.find((each) => each instanceof HoldfastError && !(each instanceof Refused));
        if (error) throw error;
      }
    }
  }

  protected async _isPaid(ifUnknown = false): Promise<boolean> {
    return this._payment()?.isMade(this._firstLedger()) ?? ifUnknown;
  }

  private _releaseIn(id: string): number | undefined {
    const { releaseIn, strict } = this._options;
    if (!strict || id === this._firstLedger()) return releaseIn;
    return Math.min(Number(releaseIn ?? releaseInDefault) + deliverySeconds, releaseInMax);
  }

  /** First asks the ledgers that are refusing, one by one: holds on the others could get other calls refused. */
  private async _reserveOnAll(key: string): Promise<_ReserveReplies> {
    const since = (id: string) => this._cluster._caller.refusingSince.get(id) ?? Infinity;
    const ids = [...this._estimates.keys()];
    const refusing = ids.filter((id) => since(id) < Infinity).sort((one, other) => since(one) - since(other));
    const note = storableNote(this.note);
    const replies: _ReserveReplies = new globalThis.Map();
    for (const part of [...refusing.map((id) => [id]), ids.filter((id) => !refusing.includes(id))]) {
      for (const [id, reply] of await this._reserveOn(part, key, note)) replies.set(id, reply);
    }
    return replies;
  }

  private async _reserveOn(ids: string[], key: string, note: string | undefined): Promise<_ReserveReplies> {
    const { refusingSince } = this._cluster._caller;
    const requests = ids.map((id) => {
      const body = { ...this._estimates.get(id), hold: this.name, releaseIn: this._releaseIn(id), note };
      return this._ledger(id).prepare("reserve", body, key);
    });
    const replies: _ReserveReplies = new globalThis.Map();
    const results = await performBatch(this._cluster._caller, requests, undefined, this._mayBeHeld.size > 0);
    let firstError: HoldfastError | undefined;
    for (const [place, id] of ids.entries()) {
      const result = results[place];
      const hasFailed = result instanceof HoldfastError;
      if (!hasFailed || result instanceof OutcomeUnknown) this._mayBeHeld.add(id);
      if (!hasFailed) refusingSince.delete(id);
      if (!hasFailed) replies.set(id, result?.reply as LedgerReserveReply);
      if (result instanceof Refused && !refusingSince.has(id)) refusingSince.set(id, now());
      if (refusingSince.size > refusingMax) forgetOldest(refusingSince);
      if (hasFailed && !firstError) {
        result.details.id = id;
        firstError = result;
      }
    }
    if (firstError) throw firstError;
    return replies;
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
    // Its own letters in another order or number, as in “cots” or “costs”.
    const name = Object.keys(this).find((each) => /^c[ost]{2,4}$/i.test(each));
    if (name === undefined) return;
    const error = new TypeError(`the estimate was charged, as “${name}” has no effect: set “cost”`);
    this._warn(error);
    throw error;
  }

  private async _sendSettlement(): Promise<void> {
    this._settlement ??= this._newSettlement(
      this._amounts(this._cost ?? {}),
      { hold: this.name, note: storableNote(this.note), strict: this._options.strict ? true : undefined },
      [...this.also].map(plainCopy),
    );
    try {
      this.receipt = await this._settlement();
      this._state = "settled";
      if (this.receipt.unfinished) this._warn(this.receipt.unfinished);
    } catch (error) {
      if (!(error instanceof HoldfastError && (await this._hasAnotherPaid(error)))) throw error;
      // Otherwise a call at the same time has got the answer.
      if (this._state !== "settling") return;
      this._state = "duplicate";
      this._warn("another attempt has paid for its key, so this one's work is not charged");
    }
  }

  /** Whether a settlement has got this error because another reservation has paid for the key. */
  protected async _hasAnotherPaid(error: HoldfastError): Promise<boolean> {
    // A node says so as soon as another settlement is under way, which may yet be lost or refused.
    if (error.code === "request-id-conflict" || (error.code === "erased" && hasTag(this._firstLedger()))) {
      if (await this._isPaid(true)) return true;
      throw new NotCommitted(error.status, { code: error.code, message: otherAttemptFailed });
    }
    // An attempt with another first ledger may have paid, and so ended this one's holds.
    if (error instanceof Refused && this._estimates.size > 1) {
      return this._isPaid().catch((other) => Promise.reject(other instanceof NotCommitted ? other : error));
    }
    return error.code === "erased";
  }

  protected _newSettlement([first, ...others]: _Amounts, shared: object, changes: object[]): _Settlement {
    if (!first) throw new RangeError("a reservation needs a ledger");
    const also = [...others.map((change) => ({ ...change, hold: this.name })), ...changes];
    const options = { key: this._settlementKey(), waitSeconds: this._waitFor(also) };
    let unfenced = this._toFence.filter((id) => id !== first.id);
    const payment = unfenced.length > 0 && this._payment();
    return async () => {
      if (payment) await fence(this._cluster._caller, unfenced, options.key, payment);
      unfenced = [];
      return this._ledger(first.id).settle({ ...shared, by: first.by, also }, options);
    };
  }

  protected _waitFor(also: object[]): number | undefined {
    const seconds = this._options.waitSeconds ?? 10;
    return also.length > 0 && seconds > 0 ? seconds : undefined;
  }

  private _noteFailure(error: unknown): void {
    if (!(error instanceof OutcomeUnknown || error instanceof NotCommitted)) {
      this._state = "failed";
      this._failure = error;
    }
    this._warn(error);
  }

  protected async _release(): Promise<void> {
    const ids = [...this._mayBeHeld];
    const key = this._stepKey("release");
    const requests = ids.map((id) => this._ledger(id).prepare("release", { hold: this.name }, key));
    const results = await performBatch(this._cluster._caller, requests, undefined, true);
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

/** Whether a reservation can fail with this error although its call has been paid. */
export function mayBePaid(error: unknown): error is HoldfastError {
  return error instanceof HoldfastError && ["refused", "keys-full"].includes(error.code);
}
