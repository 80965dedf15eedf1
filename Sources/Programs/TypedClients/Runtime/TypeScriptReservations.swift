// swift-format-ignore-file
// Written by clients/print from the packages' modules: do not edit it.

let typeScriptReservations: String = ###"""
// Makes a reservation's note acceptable to a ledger, because a rejected note would leave the work uncharged.

const noteBytesMax = 256;

function storableNote(note: unknown): string | undefined {
  const value = (note as { toJSON?: () => unknown } | undefined)?.toJSON?.() ?? note;
  if (value === undefined || value === null) return undefined;
  // An object without a prototype cannot be converted.
  const string = Object.getPrototypeOf(value) ? globalThis.String(value) : "[object Object]";
  // The encoder replaces unpaired surrogates, which `slice` can leave.
  const bytes = new TextEncoder().encode(string);
  if (bytes.length > noteBytesMax) {
    console.warn(`holdfast: a note of ${bytes.length} bytes was shortened to the limit of ${noteBytesMax} bytes`);
  }
  // With `stream`, the decoder omits an incomplete last character.
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(0, noteBytesMax), { stream: true });
}

// Lets all attempts of a paid call share one payment.
//
// Each ledger of the call stores the settlement under the call's key. A hold is named
// `attempt~CALL~RANDOM.ESTIMATES.SHAPE`, and settling it releases the other holds with that CALL. CALL is a digest of the
// key and the ledgers, SHAPE one of the ledgers and their signs, and ESTIMATES one of the amounts. The ledger stores the
// last two with the key, and the node compares them with those of a later attempt.

// Why a key cannot pay. The call may be the same as the earlier one, so none of these advises another key.
const conflicts: Record<string, string> = {
  "other-call": "has already paid for a call with other ledgers or estimates. If this is its retry, it is paid",
  refused: "is used up by a refused command. See the statements of the call's ledgers for whether it is paid",
  erased: "was used before an erasure. See your own records for whether the call is paid",
};

/** FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256. */
function digest(text: string): string {
  const big = globalThis.BigInt;
  const prime = big("0x1000000000000000000013b");
  let value = big("0x6c62272e07bb014262b821756295c58d");
  for (const byte of new TextEncoder().encode(text)) value = big.asUintN(128, (value ^ big(byte)) * prime);
  return value.toString(16).padStart(32, "0");
}

function holdName(
  key: string | undefined,
  attempt: string,
  estimates: Iterable<[string, { by: number }]>,
): string {
  if (key === undefined) return `attempt~${attempt}~0`;
  // Every attempt computes the same order, in every language.
  const ledgers = [...estimates].map(([id, { by }]) => ({ ledger: digest(id), by }));
  ledgers.sort((one, other) => (one.ledger < other.ledger ? -1 : 1));
  const call = digest([key, ...ledgers.map(({ ledger }) => ledger)].join(" "));
  const amounts = digest(ledgers.map(({ by }) => by).join(" "));
  const shape = digest(ledgers.map(({ ledger, by }) => (by < 0 ? "-" : "+") + ledger).join(""));
  return `attempt~${call}~${attempt}.${amounts.slice(16)}.${shape.slice(16)}`;
}

/** Follows the node's decision in `payment`. Throws if the key can neither pay, nor has paid for this call. */
async function isPaid(
  caller: _Caller,
  key: string | undefined,
  ids: string[],
  payment: _PaymentOutcome | undefined,
): Promise<boolean> {
  if (key === undefined) return false;
  const { outcome, id } = payment ?? (await lookedUpPayment(caller, key, ids));
  if (!conflicts[outcome]) return outcome === "paid";
  const message = `on the ledger “${id}”, the key “${key}” ${conflicts[outcome]}. Nothing more was charged`;
  throw new HoldfastError(409, { code: "request-id-conflict", message, id });
}

/** For when the node has not decided, as when the stored reply does not describe its call. */
async function lookedUpPayment(caller: _Caller, key: string, ids: string[]): Promise<{ outcome: string; id?: string }> {
  const keys = ids.map((id) => ({ kind: "ledger", id, key: `settle:${key}` }));
  const results = await lookUp(caller, keys);
  const outcomes = results.map((each) => (each instanceof HoldfastError ? each.code : each));
  if (outcomes.includes("accepted")) return { outcome: "paid" };
  const error = results.find((each) => each instanceof HoldfastError && each.code !== "erased");
  if (error) throw error;
  const outcome = ["erased", "refused"].find((each) => outcomes.includes(each));
  return outcome ? { outcome, id: ids[outcomes.indexOf(outcome)] } : { outcome: "unpaid" };
}

// Reserves on ledgers, and settles or releases. Several ledgers change together, in one atomic request.

/**
 * What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`. A quota renews
 * with `per` or `expiresIn`.
 */
export interface LedgerEstimate {
  by: number;
  min?: number | null;
  max?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
  expiresIn?: number | null;
}

/** A ledger's limit after the reservation, or after its settlement. */
export type LedgerStanding = Pick<Receipt<unknown>, "remaining" | "expiresIn">;

export interface LedgerReservationOptions {
  /** The call's id. It is charged once: if it is paid already, the work begins in the state `duplicate`. */
  key?: string;
  /** Seconds after which the holds run out; 300 by default. */
  releaseIn?: number;
  note?: string;
  /** The longest wait for the transfers in `also`: 10 by default, at most 60. */
  waitSeconds?: number;
  /** Refuse to settle once the holds have run out, or above an estimate. */
  strict?: boolean;
  /** States what every reservation is. */
  atomic?: true;
  /** Ends the wait for the reservation, and releases it. It stops neither the work nor a settlement. */
  signal?: _CallOptions["signal"];
}

/** By id. Several ledgers must share a tag, and the first gives the receipt. */
type _Estimates = Record<string, LedgerEstimate> | globalThis.Map<string, LedgerEstimate>;

type _Cost = number | Record<string, number>;
type _ReservationState = "open" | "settling" | "settled" | "duplicate" | "failed" | "releasing" | "released";
type _Step = { answers: _Replied[]; replayed?: boolean; payment?: _PaymentOutcome };

const releaseInDefault = 300;
// How long after a hold has run out a ledger still accepts its settlement.
const lateSeconds = 86_400;
// How often holds are renewed before the client gives that up.
const renewalsMax = 3;
const forStreams = "For work that outlives a function, as a stream does, use openReservation() and settle()";
const tooLate = `the reservation has ended, so this change would not be charged. ${forStreams}`;
const noCost = `no cost was set, so nothing was charged: set hold.cost. ${forStreams}`;
const ranOut =
  "reserving repeatedly took longer than releaseIn, so the work was not started: retry, or raise releaseIn";
const resent = "the settlement has no response yet. The client keeps sending it, and settle() waits for it again";
const mayBeCharged = "an earlier attempt to settle may have been charged: see the ledger's statement";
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
  const unknown = names.find((name) => !["by", "min", "max", "per", "expiresIn"].includes(name));
  if (unknown !== undefined)
    throw new RangeError(`an estimate has only by, min, max, per and expiresIn, not ${unknown}`);
  within("the number of ledgers", entries.length, 1, atomicCountMax);
  for (const [id, estimate] of entries) {
    // An object converts a missing ID, as in `{ [customer.id]: … }`, to this name.
    requireText("an id", !isMap && id === "undefined" ? undefined : id);
    required(`the estimate for “${id}”`, estimate.by);
  }
  return new globalThis.Map(entries.map(([id, estimate]) => [`${id}`, { ...estimate }]));
}

/** The node would refuse these only after the work is done. */
function checkedReservationOptions(options: LedgerReservationOptions): LedgerReservationOptions {
  checkOptions(options, ["key", "releaseIn", "note", "waitSeconds", "strict", "atomic", "signal"]);
  const { key, waitSeconds, atomic = true } = options;
  if (!atomic) throw new RangeError("every reservation is atomic: give the ledgers one tag, or nest one call for each");
  if (!Number.isInteger(within("waitSeconds", waitSeconds ?? 0, 0, 60))) {
    throw new RangeError("waitSeconds is a whole number");
  }
  if (key !== undefined && !(typeof key === "string" && /^[!-~]{1,248}$/.test(key))) {
    throw new RangeError(
      `the key ${JSON.stringify(key)} is not a text of 1 to 248 visible ASCII characters, without spaces`,
    );
  }
  return { ...options };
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

/** The holds of one paid call. */
export class LedgerReservation {
  /** New for each reservation, so that an attempt that fails does not end the holds of another. */
  readonly name: string;
  /** Further changes that follow the charge, as { kind: "counter", id: "usage", by: 37 }. */
  also: LedgerAlso[] = [];
  note?: string;
  /** Once it is settled: the first ledger's receipt. */
  receipt?: Receipt<LedgerSettleReply> = undefined;
  private readonly _id = randomHex().slice(0, 20);
  private readonly _firstAlso = this.also;
  /** Whether changes are refused. */
  private _hasEnded = false;
  private _state: _ReservationState = "open";
  private _cost: _Cost | undefined = undefined;
  private _failure: unknown = undefined;
  private _settlement: _Request | undefined = undefined;
  private _settlingSince = Infinity;
  private _lateAt = Infinity;
  private readonly _standings = new globalThis.Map<string, LedgerStanding>();
  private readonly _mayBeHeld = new globalThis.Set<string>();

  private constructor(
    private readonly _caller: _Caller,
    private readonly _estimates: globalThis.Map<string, LedgerEstimate>,
    private readonly _options: LedgerReservationOptions,
  ) {
    this.note = _options.note;
    this.name = holdName(_options.key, this._id, _estimates);
  }

  /** @internal */
  static _open(
    { _caller }: Cluster,
    estimates: _Estimates,
    options: LedgerReservationOptions,
    surplus: unknown[],
  ): Promise<LedgerReservation> {
    checkSurplus(surplus);
    const hold = new LedgerReservation(_caller, checkedEstimates(estimates), checkedReservationOptions(options));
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
          _caller.openReservations.set(hold._id, hold._warning(""));
          droppedReservations?.register(hold, [_caller.openReservations, hold._id], hold._mayBeHeld);
        }
        resolve(guarded);
      });
      hold._complete(reserving.catch(reject));
    });
  }

  /** @internal */
  static async _run<Result>(
    cluster: Cluster,
    estimates: _Estimates,
    work: (hold: LedgerReservation) => Result | Promise<Result>,
    options: LedgerReservationOptions,
    surplus: unknown[],
  ): Promise<Result> {
    if (typeof work !== "function") {
      throw new TypeError("the second argument of reserve() is the work, a function; nothing was sent");
    }
    const hold = await LedgerReservation._open(cluster, estimates, options, surplus);
    const result = await hold._releaseIfFails(() => work(hold));
    if (hold._state === "open" || hold._state === "settling") await hold.settle();
    return result;
  }

  private _read(name: string | symbol): unknown {
    const value = globalThis.Reflect.get(this, name);
    return this._hasEnded && (name === "cost" || name === "also") ? unchangeable(value) : value;
  }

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
    if (typeof name === "string" && !(name in this && name !== "state")) {
      throw new TypeError(`the reservation's member “${name}” would have no effect; set cost, note or also`);
    }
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

  /** What remains of this ledger's limit, and when its window ends. */
  get(id: string): LedgerStanding {
    if (!this._estimates.has(`${id}`)) throw new RangeError(`nothing is reserved on “${id}”`);
    return this._standings.get(`${id}`) ?? {};
  }

  /** The real amount, without a sign: one for all ledgers, or one for each by its id. */
  get cost(): number | Record<string, number> | undefined {
    return this._cost;
  }

  set cost(cost: number | bigint | Record<string, number> | undefined) {
    const isSmall = typeof cost === "bigint" && Number.isSafeInteger(Number(cost));
    const plain = isSmall ? Number(cost) : (cost as _Cost | undefined);
    this._amounts(plain);
    this._cost = plain;
  }

  /** Charges `cost`, once. After OutcomeUnknown, the client keeps sending it, and a further call waits for it. */
  settle(): Promise<void> {
    if (this._state === "releasing" || this._state === "released") {
      return Promise.reject(new TypeError(`the reservation is ${this._state}, so nothing is charged: reserve again`));
    }
    if (this._state === "open") this._beginSettling();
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

  private _beginSettling(): void {
    try {
      if (this._cost === undefined) throw new TypeError(noCost);
      const shared = {
        hold: this.name,
        note: storableNote(this.note),
        strict: this._options.strict ? true : undefined,
      };
      const also = [...this.also];
      const bodies = this._amounts(this._cost).map((by, place) => ({
        ...shared,
        by,
        also: place === 0 && also.length > 0 ? also : undefined,
      }));
      const wait = also.length > 0 ? (this._options.waitSeconds ?? 10) : undefined;
      this._settlement = { ...this._request("settle", bodies, this._settlementKey(), wait), isUrgent: true };
      this._state = "settling";
      this._settlingSince = now();
    } catch (error) {
      this._fail(error);
    }
    this._end();
  }

  private _beginReleasing(): Promise<void> {
    if (this._state === "open") this._state = "releasing";
    return this._complete(this._release());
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
    const { endings, openReservations } = this._caller;
    openReservations.delete(this._id);
    droppedReservations?.unregister(this._mayBeHeld);
    const forget = () => endings.delete(step);
    endings.add(step);
    step.then(forget, forget);
    return step;
  }

  private _fail(error: unknown): void {
    this._state = "failed";
    this._failure = error;
    this._warn(error);
  }

  private _warn(error: unknown): void {
    console.warn(this._warning(error));
  }

  private _warning(error: unknown): string {
    return `holdfast: the reservation ${this.name} on ${this._ids.join(", ")} is left in the state ${this._state}: ${error}`;
  }

  private get _ids(): [string, ...string[]] {
    return [...this._estimates.keys()] as [string, ...string[]];
  }

  /** What each ledger is charged, with the sign of its estimate. */
  private _amounts(cost: _Cost | undefined): Array<number | bigint> {
    const isById = Object.prototype.toString.call(cost) === "[object Object]";
    const costs = new globalThis.Map<string, unknown>(
      isById ? Object.entries(cost ?? {}) : this._ids.map((id) => [id, cost]),
    );
    for (const id of costs.keys()) this.get(id);
    const missing = this._ids.filter((id) => !costs.has(id));
    if (missing.length > 0)
      throw new RangeError(`the costs must name every ledger, and lack “${missing.join("”, “")}”`);
    const estimates = [...this._estimates.values()];
    const sizes = new globalThis.Set(estimates.map(({ by }) => Math.abs(Number(by))));
    // A number of tokens must not be charged as a number of calls.
    if (cost && !isById && sizes.size > 1 && estimates.some(({ per, expiresIn }) => per || expiresIn)) {
      throw new RangeError("the estimates of these limits differ, so give each ledger its own cost, in an object");
    }
    return [...this._estimates].map(([id, { by }]) => {
      const amount = costs.get(id) as number;
      if (!(typeof amount === "bigint" || Number.isSafeInteger(amount)) || amount < 0) {
        throw new RangeError(`a cost is a whole number without a sign, not ${amount}`);
      }
      if (this._options.strict && amount > (by < 0 ? -by : by)) {
        throw new RangeError(`the cost ${amount} is above the estimate for “${id}”, and the reservation is strict`);
      }
      return by < 0 ? -amount : amount;
    });
  }

  // Requests

  /** It has no time, so it is sent at any age. That is safe, because a hold ends only once. */
  private _stepKey(step: string): string {
    return `${keyMark}${step}:${this._id}`;
  }

  private _settlementKey(): string {
    return this._options.key === undefined ? this._stepKey("settle") : `settle:${this._options.key}`;
  }

  private _command(name: string, key: string | undefined, id = this._ids[0]): _Command {
    return { kind: "ledger", id, name, key, mayHaveHappened: false };
  }

  /** One ledger needs no tag, so it gets a plain command. */
  private _request(command: string, bodies: object[], key: string, wait?: number): _Request {
    const ids = this._ids;
    const isAtomic = ids.length > 1;
    const commands = ids.map((id, place) => ({ id, command, payload: bodies[place] }));
    return {
      method: "POST",
      path:
        (isAtomic ? "/v1/atomic" : `/v1/entities/ledger/${encodeURIComponent(ids[0])}/${command}`) + search({ wait }),
      member: isAtomic ? "results" : "receipt",
      body: encoded(isAtomic ? { kind: "ledger", commands } : bodies[0]),
      fields: { "Idempotency-Key": key, ...(this._options.key && { "Settlement-Key": this._settlementKey() }) },
      waitMilliseconds: 1_000 * (wait ?? 0),
      isQuick: !wait,
    };
  }

  private async _perform(name: string, request: _Request, deadline?: number): Promise<_Step> {
    const command = this._command(name, request.fields?.["Idempotency-Key"]);
    try {
      const document = await this._caller.perform<_Replied & _Step & { results?: _Replied[] }>(
        request,
        command,
        deadline,
      );
      const { results: answers = [document], replayed, payment } = document;
      this._noteStandings(answers);
      return { answers, replayed, payment };
    } catch (error) {
      if (error instanceof Refused) error.details.id ??= command.id;
      throw error instanceof OutcomeUnknown ? this._unknown(error, error.message) : error;
    }
  }

  /** A retry of the call needs the call's key, and not that of a step. */
  private _unknown({ status, details }: HoldfastError, message: string): OutcomeUnknown {
    return new OutcomeUnknown(status, { ...details, message }, this._options.key ?? "");
  }

  private _noteStandings(answers: Array<_Replied | HoldfastError>): void {
    for (const [place, [id, estimate]] of [...this._estimates].entries()) {
      const answer = answers[place];
      if (!answer || answer instanceof HoldfastError) continue;
      this._standings.set(id, { remaining: remainingOf(estimate, answer.reply), expiresIn: answer.expiresIn });
    }
  }

  private async _reserve(): Promise<void> {
    this._caller.resender.requireRoom();
    if (await this._holdUnlessPaid()) return;
    this._state = "duplicate";
    await Promise.allSettled([this._release()]);
    const texts = this._ids.map((id) => encoded({ kind: "ledger", id, query: "balance" }));
    const queries = texts.map((_text) => ({ _text, _result: (answer: _Replied) => answer }));
    this._noteStandings(await performBatch(this._caller, queries));
  }

  private _isPaid(payment: _PaymentOutcome | undefined): Promise<boolean> {
    return isPaid(this._caller, this._options.key, this._ids, payment);
  }

  /** Returns true once all holds are known to be live, and false if the call is paid already. */
  private async _holdUnlessPaid(): Promise<boolean> {
    const shared = { hold: this.name, releaseIn: this._options.releaseIn, note: storableNote(this.note) };
    const bodies = [...this._estimates.values()].map((estimate) => ({ ...estimate, ...shared }));
    const milliseconds = 1_000 * Number(shared.releaseIn ?? releaseInDefault);
    // Reserving again extends a live hold, and checks the limits for one that has expired.
    for (let renewals = 0; renewals <= renewalsMax; renewals++) {
      const request = {
        ...this._request("reserve", bodies, this._stepKey(`reserve-${renewals}`)),
        isUrgent: renewals > 0,
      };
      // A hold starts after its request is sent, so this needs no comparison with a node's clock.
      const began = now();
      for (const id of this._ids) this._mayBeHeld.add(id);
      let step: _Step;
      try {
        step = await this._perform("reserve", request);
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        if (renewals === 0 && !(error instanceof OutcomeUnknown) && error.status !== 200) this._mayBeHeld.clear();
        if (["refused", "keys-full"].includes(error.code) && (await this._isPaid(error.details.payment))) return false;
        throw error;
      }
      if (await this._isPaid(step.payment)) return false;
      this._lateAt = now() + milliseconds + 1_000 * lateSeconds;
      if (now() < began + milliseconds) return true;
    }
    throw new NotCommitted(0, { code: "timed-out", message: ranOut });
  }

  /** `milliseconds`: the time for its attempts, apart from the wait for transfers. */
  private async _settle(milliseconds = Infinity): Promise<void> {
    const { resender } = this._caller;
    const isDue = this._state === "settling" || (this._state === "settled" && this._failure instanceof OutcomeUnknown);
    const unanswered = isDue && this._settlement && (await this._sendSettlement(this._settlement, milliseconds));
    const description = `${this._options.key ?? this._id} on ${this._ids.join(", ")}: ${this._settlement?.body}`;
    if (unanswered && this._state === "settling") {
      if (now() < this._lateAt) {
        const error = this._unknown(unanswered, `${resent}: ${unanswered.message}`);
        if (!resender.steps.has(description)) {
          this._warn(`${error.message}. It is ${description}`);
          resender.add(description, (milliseconds) => this._settle(milliseconds));
        }
        throw error;
      }
      this._fail(this._unknown(unanswered, `the settlement has had no response, and is now too late; ${mayBeCharged}`));
    }
    resender.steps.delete(description);
    if (this._state !== "settled") await Promise.allSettled([this._release()]);
    if (this._failure) throw this._failure;
  }

  /** Returns the error if the settlement has to be repeated. A call at the same time may end it meanwhile. */
  private async _sendSettlement(request: _Request, milliseconds: number): Promise<HoldfastError | undefined> {
    try {
      const step = await this._perform("settle", request, now() + milliseconds + (request.waitMilliseconds ?? 0));
      const answer = step.answers[0] as _Replied;
      this.receipt = receiptOf(answer, step.replayed, this._estimates.get(this._ids[0]));
      const command = this._command("settle", this._options.key);
      this._failure = request.waitMilliseconds ? unfinishedOf(this._caller, command, answer, this.receipt) : undefined;
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      // With this status, only the reply is unusable.
      if (error.status !== 200) return this._noteFailure(error);
      this._failure = error;
    }
    this._state = "settled";
    if (this._failure) this._warn(this._failure);
    return undefined;
  }

  private async _noteFailure(cause: HoldfastError): Promise<HoldfastError | undefined> {
    const found =
      cause.code === "request-id-conflict" && (await this._isPaid(cause.details.payment).catch((each) => each));
    // A node reports a conflict as soon as another settlement is under way, which may yet be lost or refused.
    if (cause.code === "request-id-conflict" && !found) return cause;
    const error = found instanceof HoldfastError ? found : cause;
    if (error instanceof OutcomeUnknown || error instanceof NotCommitted || this._state !== "settling") return error;
    const isForgotten = this._options.key === undefined && now() > this._settlingSince + 1_000 * keySeconds;
    if (found === true) {
      this._state = "duplicate";
      this._warn("another attempt has paid for its key, so this one's work is not charged");
    } else if (error instanceof Refused && isForgotten) {
      // The shard has forgotten the generated key, so it may be this very settlement that has ended the hold.
      this._fail(new OutcomeUnknown(504, { code: "key-expired", message: `${error.message}; ${mayBeCharged}` }, ""));
    } else {
      this._fail(error);
    }
    return undefined;
  }

  /** Releases each hold by itself, because one may be gone already, as after an erasure. */
  private async _release(): Promise<void> {
    const ids = [...this._mayBeHeld];
    const key = this._stepKey("release");
    const requests = ids.map((id) => ({
      _text: encoded({ kind: "ledger", id, command: "release", payload: { hold: this.name }, key }),
      _result: () => undefined,
      _command: this._command("release", key, id),
    }));
    const results = await performBatch(this._caller, requests, undefined, true);
    let firstError: HoldfastError | undefined;
    for (const [place, id] of ids.entries()) {
      const result = results[place];
      // These mean that the hold is gone.
      if (result && result.status !== 200 && !["refused", "erased"].includes(result.code)) firstError ??= result;
      else this._mayBeHeld.delete(id);
    }
    if (this._mayBeHeld.size > 0) {
      this._warn(firstError);
      throw firstError;
    }
    if (this._state === "releasing") this._state = "released";
  }
}

"""###
