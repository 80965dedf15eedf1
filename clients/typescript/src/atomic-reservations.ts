// Reserves on all ledgers in one atomic request, and settles or releases in another.

import { performAtomic } from "./atomic.js";
import { HoldfastError, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import { storableNote } from "./notes.js";
import { digest, keyIsUsed, keyUsedUp, lookUp } from "./payments.js";
import {
  type _Amounts,
  type _Settlement,
  LedgerReservation,
  ranOut,
  releaseInDefault,
  renewalsMax,
} from "./reservations.js";
import type { Receipt } from "./results.js";
import type { LedgerSettleReply } from "./schemas.js";
import { now } from "./timing.js";

const keyLengthMax = 255;

/** Has the states of any reservation, and replaces its requests. */
export class _AtomicReservation extends LedgerReservation {
  /** A call is a key, a set of ledgers, and the sign of each estimate. So a refund differs from its order. */
  private _call(): string {
    const signed = [...this._estimates].map(([id, { by }]) => (by < 0 ? "-" : "+") + id);
    return digest([this._key() ?? this._id, ...signed.map(digest).sort()].join(" "));
  }

  /** Every ledger stores it, so only one attempt can settle. The caller's key is there for readers of events. */
  private _settlementKey(): string {
    return `settle:${this._call()}:${this._key() ?? this._id}`.slice(0, keyLengthMax);
  }

  protected override async _holdUnlessPaid(): Promise<boolean> {
    Object.assign(this, { name: `attempt~${this._call()}~${this._id}` });
    const shared = { hold: this.name, releaseIn: this._options.releaseIn, note: storableNote(this.note) };
    const commands = [...this._estimates].map(([id, estimate]) =>
      this._ledger(id).prepare("reserve", { ...estimate, ...shared }),
    );
    for (let renewals = 0; renewals <= renewalsMax; renewals++) {
      const liveUntil = now() + 1000 * Number(shared.releaseIn ?? releaseInDefault);
      for (const id of this._estimates.keys()) this._mayBeHeld.add(id);
      try {
        await performAtomic(this._cluster._caller, commands, { key: `${this._id}:${renewals}` }, renewals > 0);
      } catch (error) {
        if (renewals === 0 && !(error instanceof OutcomeUnknown)) this._mayBeHeld.clear();
        if (error instanceof Refused && (await this._isPaid())) return false;
        throw error;
      }
      if (await this._isPaid()) return false;
      if (now() < liveUntil) return true;
    }
    throw new NotCommitted(0, { code: "timed-out", message: ranOut });
  }

  protected override async _isPaid(ifUnknown = false): Promise<boolean> {
    const key = this._key();
    if (key === undefined) return ifUnknown;
    for (const result of await lookUp(this._cluster._caller, [...this._estimates.keys()], this._settlementKey())) {
      if (keyIsUsed.includes(result instanceof HoldfastError ? result.code : result)) return true;
      if (result instanceof HoldfastError) throw result;
      if (result === "refused") throw keyUsedUp(key);
    }
    return false;
  }

  protected override _newSettlement(amounts: _Amounts, shared: object, also: object[]): _Settlement {
    const commands = amounts.map(({ id, by }, place) =>
      this._ledger(id).prepare("settle", { ...shared, by, also: place === 0 ? also : undefined }),
    );
    const options = { key: this._settlementKey(), waitSeconds: this._waitFor(also) };
    return async () => {
      const [receipt] = await performAtomic(this._cluster._caller, commands, options, true);
      return receipt as Receipt<LedgerSettleReply>;
    };
  }

  protected override async _release(): Promise<void> {
    if (this._mayBeHeld.size === this._estimates.size) {
      const commands = [...this._mayBeHeld].map((id) => this._ledger(id).prepare("release", { hold: this.name }));
      try {
        await performAtomic(this._cluster._caller, commands, { key: `release-all:${this._id}` }, true);
        this._mayBeHeld.clear();
      } catch (error) {
        if (!(error instanceof HoldfastError && ["refused", "erased"].includes(error.code))) {
          this._warn(error);
          throw error;
        }
      }
    }
    // If one hold is gone, as after an erasure, the others must be released separately.
    await super._release();
  }
}
