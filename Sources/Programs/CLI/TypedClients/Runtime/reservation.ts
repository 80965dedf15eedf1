/** What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`. */
export interface LedgerEstimate {
  by: number;
  min?: number | null;
  max?: number | null;
}

export interface LedgerReservationOptions {
  /** The call's id. Of several reservations with the same key and first ledger, only one is charged. */
  key?: string;
  /** Seconds after which the holds run out; 300 by default. */
  releaseIn?: number;
  note?: string;
}

/** The holds of one call of `reserve`. */
export class LedgerReservation {
  /** New for each reservation, so that two attempts of a call never end each other's holds. */
  readonly name = newKey().slice(0, 20);
  /** Further changes that follow the charge, as { kind: "counter", id: "usage", by: 37 }. */
  also: LedgerAlso[] = [];
  note?: string;
  /** Afterwards: the first ledger's receipt; undefined if an earlier reservation with this key was charged instead. */
  receipt?: Receipt<LedgerSettleReply>;
  private _cost?: number | Record<string, number>;
  private _mayBeHeld: string[] = [];

  /** @internal */
  constructor(private readonly _cluster: Cluster, private readonly _estimates: Record<string, LedgerEstimate>, private readonly _options: LedgerReservationOptions) {
    checkOptions(_options, ["key", "releaseIn", "note"]);
    // The ledger that is settled, and the most that its `also` can reach.
    within("the number of ledgers", Object.keys(_estimates).length, 1, 17);
    // The node would refuse it only after the work is done.
    const { key } = _options;
    if (key !== undefined && !(typeof key === "string" && /^[!-~]{1,248}$/.test(key))) {
      throw new RangeError(`the key ${JSON.stringify(key)} is not a text of 1 to 248 visible ASCII characters, without spaces`);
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
    const ids = Object.keys(this._estimates);
    const isById = Object.prototype.toString.call(cost) === "[object Object]";
    const costs: Array<[string, any]> = isById ? Object.entries(cost!) : ids.map((id) => [id, cost]);
    for (const [id, amount] of costs) {
      if (!ids.includes(id)) throw new RangeError(`nothing is reserved on “${id}”`);
      if (!Number.isSafeInteger(amount) || amount < 0) throw new RangeError(`a cost is a whole number without a sign, not ${amount}`);
    }
    return Object.entries(this._estimates).map(([id, { by }]) => ({ id, by: Math.sign(by) * (costs.find(([other]) => other === id)?.[1] ?? Math.abs(by)) }));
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
    const ids = Object.keys(this._estimates);
    const requests = ids.map((id) => this._ledger(id).prepare.reserve({ ...this._estimates[id]!, ...common }, { key: this.name }));
    const results = await this._cluster._caller.performBatch(requests);
    this._mayBeHeld = ids.filter((_, place) => !(results[place] instanceof HoldfastError) || results[place] instanceof OutcomeUnknown);
    for (const [place, result] of results.entries()) {
      if (!(result instanceof HoldfastError)) continue;
      result.details.id = ids[place];
      throw result;
    }
  }

  /** Ignores failures: a hold that stays runs out by itself. */
  private async _release(): Promise<void> {
    const options = { key: `release:${this.name}` };
    await this._cluster._caller.performBatch(this._mayBeHeld.map((id) => this._ledger(id).prepare.release({ hold: this.name }, options)));
  }

  private async _settle(): Promise<void> {
    const [first, ...others] = this._amounts(this._cost ?? {});
    const also = [...others.map((change) => ({ ...change, hold: this.name })), ...this.also];
    const options = { key: `settle:${this._options.key ?? this.name}` };
    try {
      this.receipt = await this._ledger(first!.id).settle({ hold: this.name, by: first!.by, note: this.note, also }, options);
    } catch (error) {
      // Only another reservation's settlement can have used the key.
      if (!(error instanceof HoldfastError) || error.code !== "request-id-conflict") throw error;
      await this._release();
    }
  }
}
