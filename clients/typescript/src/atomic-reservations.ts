// Reserves on all ledgers in one atomic request, and settles or releases in another.

import { type _PaymentCheck, performAtomic } from "./atomic.js";
import { type _PaymentOutcome, HoldfastError, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import { storableNote } from "./notes.js";
import { _Payment, keyIsUsed, keyPaidAnotherCall, keyUsedUp, keyWithoutHistory, lookUpLedgers } from "./payments.js";
import {
  type _Amounts,
  type _Settlement,
  LedgerReservation,
  mayBePaid,
  ranOut,
  releaseInDefault,
  renewalsMax,
} from "./reservations.js";
import type { Receipt } from "./results.js";
import type { LedgerSettleReply } from "./schemas.js";
import { now } from "./timing.js";

/** Has the states of any reservation, and replaces its requests. */
export class _AtomicReservation extends LedgerReservation {
  protected override _beginAttempt(first: string, payment: _Payment | undefined): void {
    super._beginAttempt(first, undefined);
    // The caller may set the key only during the work, and the name must still show the ledgers and their signs.
    const naming = payment ?? new _Payment(this._cluster._caller, this._id, this._estimates);
    Object.assign(this, { name: naming.holdName(this._id, undefined) });
  }

  /** Every ledger stores the key, so none is charged twice, whichever other ledgers an attempt lists. */
  private _paymentCheck(): _PaymentCheck | undefined {
    return this._key() === undefined ? undefined : { settlementKey: this._settlementKey() };
  }

  protected override async _holdUnlessPaid(): Promise<boolean> {
    const shared = { hold: this.name, releaseIn: this._options.releaseIn, note: storableNote(this.note) };
    const commands = [...this._estimates].map(([id, estimate]) =>
      this._ledger(id).prepare("reserve", { ...estimate, ...shared }),
    );
    for (let renewals = 0; renewals <= renewalsMax; renewals++) {
      const liveUntil = now() + 1000 * Number(shared.releaseIn ?? releaseInDefault);
      for (const id of this._estimates.keys()) this._mayBeHeld.add(id);
      const check = this._paymentCheck();
      try {
        const options = { key: this._stepKey(`reserve-${renewals}`) };
        await performAtomic(this._cluster._caller, commands, options, renewals > 0, check);
      } catch (error) {
        if (renewals === 0 && !(error instanceof OutcomeUnknown)) this._mayBeHeld.clear();
        if (mayBePaid(error) && (await this._showsPaid(error.details.payment))) return false;
        throw error;
      }
      if (await this._showsPaid(check?.payment)) return false;
      if (now() < liveUntil) return true;
    }
    throw new NotCommitted(0, { code: "timed-out", message: ranOut });
  }

  /** Follows the node's decision. There is none if a lookup has failed, or a stored reply names no call. */
  private async _showsPaid(payment: _PaymentOutcome | undefined): Promise<boolean> {
    const key = this._key();
    if (!payment || key === undefined) return this._isPaid();
    if (payment.outcome === "other-call") throw keyPaidAnotherCall(key, `${payment.id}`);
    if (payment.outcome === "refused") throw keyUsedUp(key, `${payment.id}`);
    return payment.outcome === "paid";
  }

  protected override async _hasAnotherPaid(error: HoldfastError): Promise<boolean> {
    const { payment } = error.details;
    const isDecided = payment?.outcome === "paid" || (payment?.outcome === "other-call" && !(error instanceof Refused));
    return isDecided ? this._showsPaid(payment) : super._hasAnotherPaid(error);
  }

  protected override async _isPaid(ifUnknown = false): Promise<boolean> {
    const key = this._key();
    if (key === undefined) return ifUnknown;
    const paid = await this._ledgersPaid(key);
    const [first] = paid;
    if (first === undefined) return false;
    const payment = new _Payment(this._cluster._caller, key, this._estimates);
    // The key alone does not show which call has paid. Any ledger that still has the event does.
    for (const id of paid) {
      const settled = await payment.settlementOn(id);
      if (!settled) continue;
      if (!payment.isSameCall(id, settled)) throw keyPaidAnotherCall(key, id);
      return true;
    }
    throw keyWithoutHistory(key, first);
  }

  private async _ledgersPaid(key: string): Promise<string[]> {
    const ids = [...this._estimates.keys()];
    const results = await lookUpLedgers(this._cluster._caller, ids, this._settlementKey());
    const paid = ids.filter((_, place) => {
      const result = results[place];
      if (keyIsUsed.includes(result instanceof HoldfastError ? result.code : result)) return true;
      if (result instanceof HoldfastError) throw result;
      return false;
    });
    const refusing = ids[results.indexOf("refused")];
    if (paid.length === 0 && refusing !== undefined) throw keyUsedUp(key, refusing);
    return paid;
  }

  protected override _newSettlement(amounts: _Amounts, shared: object, also: object[]): _Settlement {
    const commands = amounts.map(({ id, by }, place) =>
      this._ledger(id).prepare("settle", { ...shared, by, also: place === 0 ? also : undefined }),
    );
    const options = { key: this._settlementKey(), waitSeconds: this._waitFor(also) };
    const check = this._paymentCheck();
    return async () => {
      const [receipt] = await performAtomic(this._cluster._caller, commands, options, true, check);
      return receipt as Receipt<LedgerSettleReply>;
    };
  }

  protected override async _release(): Promise<void> {
    if (this._mayBeHeld.size === this._estimates.size) {
      const commands = [...this._mayBeHeld].map((id) => this._ledger(id).prepare("release", { hold: this.name }));
      try {
        await performAtomic(this._cluster._caller, commands, { key: this._stepKey("release-all") }, true);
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
