// Lets all attempts of a paid call share one payment.
//
// Each ledger of the call stores the settlement under the call's key. A hold is named
// `attempt~CALL~RANDOM.ESTIMATES.SHAPE`, and settling it releases the other holds with that CALL. CALL is a digest of the
// key and the ledgers, SHAPE one of the ledgers and their signs, and ESTIMATES one of the amounts. The ledger stores the
// last two with the key, and the node compares them with those of a later attempt.

import { lookUp } from "./batches.js";
import { type _PaymentOutcome, HoldfastError } from "./errors.js";
import type { _Caller } from "./retries.js";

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

export function holdName(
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
export async function isPaid(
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
