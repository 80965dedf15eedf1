// Finds out what other attempts of a paid call have done.
//
// A settlement goes to the call's first ledger, which stores the key and forwards the other charges. Attempts may list
// the same ledgers in different orders, and different calls may share a key and some of their ledgers.
//
// A hold is named `attempt~GROUP~RANDOM.FIRST.SHAPE`. Settling it releases the other holds of its group. GROUP is a
// digest of the key and the ledgers. FIRST is the position of the ledger that will store the key, or `all` for an atomic
// reservation. SHAPE is a digest of the ledgers and their signs. Names that release 0.6 has stored end after RANDOM.
// A refund has the same GROUP as its order, so an attempt that meets other signs moves to the group `GROUP-SHAPE`.

import { performAtomic } from "./atomic.js";
import { lookUp } from "./batches.js";
import { HoldfastError, NotCommitted } from "./errors.js";
import { encoded } from "./json.js";
import type { _Caller } from "./retries.js";
import type { LedgerAttemptsReply, LedgerReserveReply, LedgerSettled } from "./schemas.js";
import { findSettlement, readLedger } from "./settlements.js";

export const keyIsUsed: unknown[] = ["accepted", "request-id-conflict", "erased"];

/** The replies to an attempt's reservation, by ledger. */
export type _ReserveReplies = globalThis.Map<string, LedgerReserveReply>;

/** FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256. */
export function digest(text: string): string {
  const big = globalThis.BigInt;
  const prime = big("0x1000000000000000000013b");
  let value = big("0x6c62272e07bb014262b821756295c58d");
  for (const byte of new TextEncoder().encode(text)) value = big.asUintN(128, (value ^ big(byte)) * prime);
  return value.toString(16).padStart(32, "0");
}

export function lookUpLedgers(caller: _Caller, ids: string[], key: string): Promise<Array<string | HoldfastError>> {
  const keys = ids.map((id) => ({ kind: "ledger", id, key }));
  return lookUp(caller, keys);
}

export function hasTag(id: string): boolean {
  return `:${id}`.includes(":@");
}

/** Only an atomic request reveals whether the cluster treats an `@` as a tag. */
export async function isTagged(caller: _Caller, id: string): Promise<boolean> {
  if (!hasTag(id)) return false;
  const query = { _text: encoded({ kind: "ledger", id, query: "balance" }), _result: () => undefined };
  try {
    await performAtomic(caller, [query], {}, true);
    return true;
  } catch (error) {
    if (error instanceof NotCommitted || !(error instanceof HoldfastError)) throw error;
    return false;
  }
}

export function keyWithoutHistory(key: string, id: string): HoldfastError {
  const message =
    `the key “${key}” was used on the ledger “${id}”, whose history no longer shows for which call. Nothing more ` +
    "was charged. Check your own records, and use a new key if this call has not been paid";
  return new HoldfastError(409, { code: "request-id-conflict", message, id });
}

export function keyUsedUp(key: string, id: string): HoldfastError {
  // A lookup cannot tell a fence from a refused settlement.
  const message = hasTag(id)
    ? `the key “${key}” was used up on the ledger “${id}”, by a reservation with another first ledger or by a ` +
      "refused settlement. Nothing more was charged. To retry that call, use its original ledgers, order and " +
      "options; for a different call, use a new key"
    : `a refused settlement has used up the key “${key}”, so the call is not paid: use a new key`;
  return new HoldfastError(409, { code: "request-id-conflict", message });
}

export function keyPaidAnotherCall(key: string, id: string): HoldfastError {
  const message =
    `the key “${key}” has already paid on the ledger “${id}”, for a call with other ledgers or signs. Nothing more ` +
    "was charged. To retry that call, use its original ledgers; for a different call, use a new key";
  return new HoldfastError(409, { code: "request-id-conflict", message, id });
}

/** Both are undefined if an older client has named the hold. */
function firstAndShape(hold: string): { first: string | undefined; shape: string | undefined } {
  const parts = hold.split(".");
  const [, first, shape] = parts.length === 3 && hold.startsWith("attempt~") ? parts : [];
  return { first, shape };
}

/** The payment for one call, which all of its attempts share. */
export class _Payment {
  /** Every attempt computes the same order, in every language. */
  readonly ledgers: string[];
  private readonly group: string;
  private readonly shape: string;
  private readonly usedByOtherCalls = new globalThis.Set<string>();
  private readonly chosenByOtherCalls = new globalThis.Set<string>();
  private hasMetOtherSigns = false;
  /** The first ledger of each open attempt, by its hold, in the order in which they were seen. */
  private readonly openAttempts = new globalThis.Map<string, string>();

  constructor(
    private readonly caller: _Caller,
    private readonly key: string,
    private readonly estimates: globalThis.Map<string, { by: number }>,
  ) {
    const ledgers = [...estimates.keys()].map((id) => ({ id, digest: digest(id) }));
    ledgers.sort((one, other) => (one.digest < other.digest ? -1 : 1));
    this.ledgers = ledgers.map((each) => each.id);
    this.group = `attempt~${digest([key, ...ledgers.map((each) => each.digest)].join(" "))}`;
    this.shape = digest(ledgers.map((each) => (this.estimate(each.id) < 0 ? "-" : "+") + each.digest).join("")).slice(
      16,
    );
  }

  /** A hold that does not begin with it must be replaced, because another call's settlement would release it. */
  get prefix(): string {
    return this.hasMetOtherSigns ? `${this.group}-${this.shape}~` : `${this.group}~`;
  }

  holdName(attempt: string, first: string | undefined): string {
    return `${this.prefix}${attempt}.${first === undefined ? "all" : this.ledgers.indexOf(first)}.${this.shape}`;
  }

  /** Avoids the first ledgers of other calls, where this one would count as a duplicate. */
  defaultFirstLedger(): string {
    const free = this.ledgers.find((id) => !this.usedByOtherCalls.has(id) && !this.chosenByOtherCalls.has(id));
    return free ?? (this.ledgers[0] as string);
  }

  /**
   * The ledgers on which open attempts will settle. Each attempt reserves on all ledgers before it looks, so at least
   * one of any two sees the other.
   * The oldest attempt comes first. It may have begun its work, and then cannot follow the others.
   */
  async firstLedgersInUse(replies: _ReserveReplies): Promise<string[]> {
    const heldByOthers = (id: string) => Number(replies.get(id)?.held) / Math.abs(this.estimate(id)) - 1;
    if (this.ledgers.length === 1) return [];
    // Any ledger would do, and this one probably has the shortest list.
    const quietest = this.ledgers.reduce((best, id) => (heldByOthers(id) < heldByOthers(best) ? id : best));
    const holds = await this.attemptsOn(quietest);
    for (const name of this.openAttempts.keys()) {
      if (!holds.some(({ hold }) => hold === name)) this.openAttempts.delete(name);
    }
    for (const { hold, by } of holds.sort((one, other) => Number(one.until) - Number(other.until))) {
      const isSame = this.compare(quietest, hold, by);
      const first = this.ledgers[Number(firstAndShape(hold).first)];
      if (first && isSame) this.openAttempts.set(hold, first);
      else if (first) this.chosenByOtherCalls.add(first);
    }
    return [...this.openAttempts.values()];
  }

  /** The open attempts that were last seen with another first ledger. */
  attemptsElsewhere(first: string): Array<[hold: string, first: string]> {
    return [...this.openAttempts].filter(([, ledger]) => ledger !== first);
  }

  /** Includes expired holds, because their attempts can still settle. */
  private async attemptsOn(id: string): Promise<LedgerAttemptsReply["holds"]> {
    return (await readLedger<LedgerAttemptsReply>(this.caller, id, `/attempts?prefix=${this.group}`, "reply")).holds;
  }

  /** Whether the key is used on the first ledger, or on another one by a settlement of the same ledgers. */
  async isMade(first: string): Promise<boolean> {
    const ids = [...this.estimates.keys()];
    const results = await lookUpLedgers(this.caller, ids, `settle:${this.key}`);
    const outcomes = results.map((each) => (each instanceof HoldfastError ? each.code : each));
    const firstOutcome = outcomes[ids.indexOf(first)];
    // On a tagged ledger, the erased command may have been a fence or another call's atomic settlement.
    const isInDoubt = firstOutcome === "erased" && (await isTagged(this.caller, first));
    if (keyIsUsed.includes(firstOutcome) && !isInDoubt) return true;
    for (const [place, id] of ids.entries()) {
      if (!keyIsUsed.includes(outcomes[place]) || this.usedByOtherCalls.has(id)) continue;
      if (await this.isMadeOn(id)) return true;
      this.usedByOtherCalls.add(id);
    }
    if (firstOutcome === "refused" || isInDoubt) throw keyUsedUp(this.key, first);
    const error = results.find((each) => each instanceof HoldfastError && !keyIsUsed.includes(each.code));
    if (error) throw error;
    return false;
  }

  private estimate(id: string): number {
    return Number(this.estimates.get(id)?.by);
  }

  /** Whether a hold on this ledger has this call's shape. Remembers if it shares the group with other signs. */
  private compare(id: string, hold: string, estimate: number): boolean {
    const { shape } = firstAndShape(hold);
    const isSame = shape ? shape === this.shape : Math.sign(Number(estimate)) === Math.sign(this.estimate(id));
    if (!isSame && hold.startsWith(`${this.group}~`)) this.hasMetOtherSigns = true;
    return isSame;
  }

  isSameCall(id: string, { hold, also, estimate }: LedgerSettled): boolean {
    const others = (also ?? []).filter((change) => change.hold === hold).map((change) => change.id);
    const ids = new globalThis.Set([id, ...others]);
    const listsSameLedgers = ids.size === this.ledgers.length && this.ledgers.every((each) => ids.has(each));
    return (firstAndShape(hold).shape !== undefined || listsSameLedgers) && this.compare(id, hold, estimate);
  }

  settlementOn(id: string): Promise<LedgerSettled | undefined> {
    return findSettlement(this.caller, id, (_, key) => key === `settle:${this.key}`);
  }

  /** Whether it is this call that has used the key on that ledger. */
  async isMadeOn(id: string): Promise<boolean> {
    const settled = await this.settlementOn(id);
    if (settled) {
      const isSame = this.isSameCall(id, settled);
      if (!isSame && firstAndShape(settled.hold).first === "all") throw keyPaidAnotherCall(this.key, id);
      return isSame;
    }
    // The event was trimmed or erased, but each other ledger of the call has recorded its own part.
    const isForwarded = ({ from, hold }: LedgerSettled) => from === id && hold.startsWith(this.group);
    for (const other of this.estimates.keys()) {
      const part = other !== id && (await findSettlement(this.caller, other, isForwarded));
      if (part) return this.compare(other, part.hold, part.estimate);
    }
    throw keyWithoutHistory(this.key, id);
  }
}
