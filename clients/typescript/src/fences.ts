// Keeps an atomic attempt from charging a ledger that a non-atomic attempt charges under the same key.
//
// A forwarded charge stores no key. So before it settles, a non-atomic attempt uses up the key on its other tagged
// ledgers, with a command that is always refused. The ledger then admits either that fence or an atomic settlement.

import { performBatch } from "./batches.js";
import { newCommand } from "./commands.js";
import { HoldfastError, Refused } from "./errors.js";
import { encoded } from "./json.js";
import { type _Payment, hasTag, isTagged, keyIsUsed, lookUpLedgers } from "./payments.js";
import type { _Caller } from "./retries.js";

export async function ledgersToFence(caller: _Caller, ids: string[]): Promise<string[]> {
  const tagged = ids.filter(hasTag);
  return ids.length > 1 && tagged[0] && (await isTagged(caller, tagged[0])) ? tagged : [];
}

/** Throws the error that the settlement would get if these ledgers were its first. */
export async function fence(caller: _Caller, ids: string[], key: string, payment: _Payment): Promise<void> {
  const requests = ids.map((id) => ({
    _text: encoded({ kind: "ledger", id, command: "release", payload: { hold: "attempt~fence" }, key }),
    _command: newCommand("ledger", id, "release", { key }),
    _result: () => undefined,
  }));
  const results = await performBatch(caller, requests, undefined, true);
  for (const [place, id] of ids.entries()) {
    const result = results[place];
    if (!result || result instanceof Refused) continue;
    if (!keyIsUsed.includes(result.code)) throw result;
    // The key of a different call serves as a fence too, once it has committed.
    const [outcome] = await lookUpLedgers(caller, [id], key);
    if (outcome instanceof HoldfastError && !keyIsUsed.includes(outcome.code)) throw outcome;
    if (outcome === "unused" || (outcome !== "refused" && (await payment.isMadeOn(id)))) throw result;
  }
}
