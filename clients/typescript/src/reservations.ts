// Reserves on several ledgers, and settles or releases.

import { checkOptions, newKey, within } from "./arguments.js";
import { performBatch } from "./batches.js";
import type { Cluster } from "./entities.js";
import { HoldfastError, NotCommitted, OutcomeUnknown } from "./errors.js";
import { Ledger, type LedgerAlso, type LedgerSettleReply } from "./printed.js";
import type { Receipt } from "./results.js";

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

/** The holds of one call of `reserve`. */
export class LedgerReservation {
  /** New for each reservation, so that two attempts of a call never end each other's holds. */
  readonly name = newKey().slice(0, 20);
  /** Further changes that follow the charge, as { kind: "counter", id: "usage", by: 37 }. */
  also: LedgerAlso[] = [];
  note?: string;
  /** Afterwards: the first ledger's receipt; undefined if an earlier reservation has used the key. */
  receipt?: Receipt<LedgerSettleReply>;
  private _cost?: number | Record<string, number>;
  private readonly _estimates: Array<[string, LedgerEstimate]>;
  private _mayBeHeld: string[] = [];

  /** @internal */
  constructor(
    private readonly _cluster: Cluster,
    estimates: _Estimates,
    private readonly _options: LedgerReservationOptions,
  ) {
    checkOptions(_options, ["key", "releaseIn", "note", "waitSeconds"]);
    const isMap = estimates instanceof globalThis.Map;
    const entries: Array<[string, LedgerEstimate]> = isMap ? [...estimates] : Object.entries(estimates);
    // Copies, as the caller may change its objects before the settlement.
    this._estimates = entries.map(([id, estimate]) => [`${id}`, { ...estimate }]);
    const unknown = entries
      .flatMap(([, estimate]) => Object.keys(estimate))
      .find((name) => !["by", "min", "max"].includes(name));
    if (unknown !== undefined) throw new RangeError(`an estimate has only by, min and max, not ${unknown}`);
    // The ledger that is settled, and the most that its `also` can reach.
    within("the number of ledgers", this._estimates.length, 1, 17);
    if (!isMap && this._estimates.length > 1 && this._estimates.some(([id]) => /^(0|[1-9]\d*)$/.test(id))) {
      throw new RangeError(
        "an object does not keep the order of ids that are whole numbers: pass the estimates as a Map",
      );
    }
    // The node would refuse these only after the work is done.
    if (!Number.isInteger(within("waitSeconds", _options.waitSeconds ?? 0, 0, 60)))
      throw new RangeError("waitSeconds is a whole number");
    const { key } = _options;
    if (key !== undefined && !(typeof key === "string" && /^[!-~]{1,248}$/.test(key))) {
      throw new RangeError(
        `the key ${JSON.stringify(key)} is not a text of 1 to 248 visible ASCII characters, without spaces`,
      );
    }
    this.note = _options.note;
  }

  /** The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate. */
  get cost(): number | Record<string, number> | undefined {
    return this._cost;
  }

  set cost(cost: number | Record<string, number> | undefined) {
    this._amounts(cost);
    this._cost = cost;
  }

  /** What each ledger is charged, with the sign of its estimate. */
  private _amounts(cost: number | Record<string, number> | undefined): Array<{ id: string; by: number }> {
    const ids = this._estimates.map(([id]) => id);
    const isById = Object.prototype.toString.call(cost) === "[object Object]";
    const costs: Array<[string, any]> = isById ? Object.entries(cost!) : ids.map((id) => [id, cost]);
    for (const [id, amount] of costs) {
      if (!ids.includes(id)) throw new RangeError(`nothing is reserved on “${id}”`);
      if (!Number.isSafeInteger(amount) || amount < 0)
        throw new RangeError(`a cost is a whole number without a sign, not ${amount}`);
    }
    return this._estimates.map(([id, { by }]) => ({
      id,
      by: Math.sign(by) * (costs.find(([other]) => other === id)?.[1] ?? Math.abs(by)),
    }));
  }

  private _ledger(id: string): Ledger {
    return new Ledger(this._cluster, "ledger", id);
  }

  /** @internal */
  async _run<Result>(work: (hold: LedgerReservation) => Result | Promise<Result>): Promise<Result> {
    let result: Result;
    try {
      await this._reserve();
      result = await work(this);
    } catch (error) {
      await this._release();
      throw error;
    }
    await this._settle();
    return result;
  }

  private async _reserve(): Promise<void> {
    const common = { hold: this.name, releaseIn: this._options.releaseIn, note: this.note };
    const ids = this._estimates.map(([id]) => id);
    const requests = this._estimates.map(([id, estimate]) =>
      this._ledger(id).prepare.reserve({ ...estimate, ...common }, { key: this.name }),
    );
    const results = await performBatch(this._cluster._caller, requests);
    this._mayBeHeld = ids.filter(
      (_, place) => !(results[place] instanceof HoldfastError) || results[place] instanceof OutcomeUnknown,
    );
    for (const [place, result] of results.entries()) {
      if (!(result instanceof HoldfastError)) continue;
      result.details.id = ids[place];
      throw result;
    }
  }

  /** Ignores failures: a hold that stays runs out by itself. */
  private async _release(): Promise<void> {
    const options = { key: `release:${this.name}` };
    await performBatch(
      this._cluster._caller,
      this._mayBeHeld.map((id) => this._ledger(id).prepare.release({ hold: this.name }, options)),
    );
  }

  private async _settle(): Promise<void> {
    try {
      const [first, ...others] = this._amounts(this._cost ?? {});
      const also = [...others.map((change) => ({ ...change, hold: this.name })), ...this.also];
      const wait = also.length > 0 ? (this._options.waitSeconds ?? 10) : 0;
      const options = { key: `settle:${this._options.key ?? this.name}`, waitSeconds: wait > 0 ? wait : undefined };
      this.receipt = await this._ledger(first!.id).settle(
        { hold: this.name, by: first!.by, note: this.note, also },
        options,
      );
    } catch (error) {
      // A settlement that is still under way needs its holds.
      if (error instanceof OutcomeUnknown || error instanceof NotCommitted) throw error;
      await this._release();
      // Only another reservation's settlement can have used the key.
      if (!(error instanceof HoldfastError) || !["request-id-conflict", "erased"].includes(error.code)) throw error;
    }
  }
}
