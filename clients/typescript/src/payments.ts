// Finds out what other attempts of a paid call have done.
//
// A settlement goes to the call's first ledger, which stores the key and forwards the other charges. Attempts may list
// the same ledgers in different orders, and different calls may share a key and some of their ledgers.

import { warnOnce } from "./arguments.js";
import { performBatch } from "./batches.js";
import { HoldfastError } from "./errors.js";
import { encoded } from "./json.js";
import type { _Caller } from "./retries.js";
import type { LedgerEvent, LedgerHoldsReply, LedgerReserveReply, LedgerSettled } from "./schemas.js";

const eventsPerPage = 256;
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

export function lookUp(caller: _Caller, ids: string[], key: string): Promise<Array<string | HoldfastError>> {
  const requests = ids.map((id) => ({
    _text: encoded({ kind: "ledger", id, outcomeOf: key }),
    _result: (answer: object) => (answer as { outcome: string }).outcome,
  }));
  return performBatch(caller, requests, undefined, true);
}

export function keyUsedUp(key: string): HoldfastError {
  const message = `a refused settlement has used up the key “${key}”, so the call is not paid: use a new key`;
  return new HoldfastError(409, { code: "request-id-conflict", message });
}

/** The payment for one call, which all of its attempts share. */
export class _Payment {
  /** Every attempt computes the same order, in every language. */
  readonly ledgers: string[];
  /** A ledger recognizes the attempts of one call by this prefix of their holds. */
  private readonly prefix: string;
  private readonly usedByOtherCalls = new globalThis.Set<string>();

  constructor(
    private readonly caller: _Caller,
    private readonly key: string,
    private readonly estimates: globalThis.Map<string, { by: number }>,
  ) {
    const ledgers = [...estimates.keys()].map((id) => ({ id, digest: digest(id) }));
    ledgers.sort((one, other) => (one.digest < other.digest ? -1 : 1));
    this.ledgers = ledgers.map((each) => each.id);
    this.prefix = `attempt~${digest([key, ...ledgers.map((each) => each.digest)].join(" "))}~`;
  }

  /** The suffix tells other attempts where this one will settle. */
  holdName(attempt: string, first: string): string {
    return `${this.prefix}${attempt}.${this.ledgers.indexOf(first)}`;
  }

  /**
   * The ledgers on which open attempts will settle. Each attempt reserves on all ledgers before it looks, so at least
   * one of any two sees the other.
   */
  async firstLedgersInUse(replies: _ReserveReplies): Promise<string[]> {
    const heldByOthers = (id: string) => Number(replies.get(id)?.held) / Math.abs(this.estimate(id)) - 1;
    if (this.ledgers.length === 1 || !this.ledgers.some(heldByOthers)) return [];
    // Any ledger would do, and this one probably has the shortest list.
    const quietest = this.ledgers.reduce((best, id) => (heldByOthers(id) < heldByOthers(best) ? id : best));
    const page = await this.read<LedgerHoldsReply>(quietest, `/holds?after=${this.prefix}`, "reply");
    const positions = page.holds
      .filter(({ hold }) => hold.startsWith(this.prefix))
      .map(({ hold }) => hold.split(".")[1]);
    return this.ledgers.filter((_, position) => positions.includes(`${position}`));
  }

  /** Whether the key is used on the first ledger, or on another one by a settlement of the same ledgers. */
  async isMade(first: string, ifUnknown = false): Promise<boolean> {
    const ids = [...this.estimates.keys()];
    const results = await lookUp(this.caller, ids, `settle:${this.key}`);
    const outcomes = results.map((each) => (each instanceof HoldfastError ? each.code : each));
    const firstOutcome = outcomes[ids.indexOf(first)];
    if (keyIsUsed.includes(firstOutcome)) return true;
    for (const [place, id] of ids.entries()) {
      if (!keyIsUsed.includes(outcomes[place]) || this.usedByOtherCalls.has(id)) continue;
      if (this.isSameCall(id, await this.settlementOn(id))) return true;
      this.usedByOtherCalls.add(id);
    }
    if (firstOutcome === "refused") throw keyUsedUp(this.key);
    if (outcomes.includes("malformed")) {
      warnOnce("a node of release 0.5", "cannot tell before the work whether a call is paid: upgrade it");
    }
    const error = results.find(
      (each) => each instanceof HoldfastError && !["malformed", ...keyIsUsed].includes(each.code),
    );
    if (error) throw error;
    return ifUnknown && outcomes.includes("malformed");
  }

  private estimate(id: string): number {
    return Number(this.estimates.get(id)?.by);
  }

  /** A refund has the same ledgers as its order, but the opposite sign. */
  private isSameCall(id: string, settled: LedgerSettled): boolean {
    const others = (settled.also ?? []).filter((change) => change.hold === settled.hold).map((change) => change.id);
    const ids = new globalThis.Set([id, ...others]);
    const hasSameSign = Math.sign(Number(settled.estimate)) === Math.sign(this.estimate(id));
    return hasSameSign && ids.size === this.ledgers.length && this.ledgers.every((each) => ids.has(each));
  }

  /** Searches the history backwards, because a key that is still stored belongs to a recent event. */
  private async settlementOn(id: string): Promise<LedgerSettled> {
    let end = await this.read<number>(id, "", "revision");
    let count = Math.min(eventsPerPage, end);
    while (count > 0) {
      let events: LedgerEvent[] = [];
      try {
        events = await this.read(id, `/events?after=${end - count}&limit=${count}`, "events");
      } catch (error) {
        if (!(error instanceof HoldfastError && error.status === 410)) throw error;
      }
      // The page begins in trimmed history, or was too large for one response.
      if ((events.at(-1)?.revision ?? 0) < end) {
        count = Math.floor(count / 2);
        continue;
      }
      for (const event of events.reverse()) {
        if (event.type === "settled" && event.requestID === `settle:${this.key}`) return event.data;
      }
      end -= count;
      count = Math.min(count, end);
    }
    const message =
      `the key “${this.key}” was used on the ledger “${id}”, whose history no longer shows for which call. ` +
      "Nothing was charged. To repeat that call, list that ledger first; for a different call, use a new key";
    throw new HoldfastError(409, { code: "request-id-conflict", message, id });
  }

  private async read<Result>(id: string, path: string, member: string): Promise<Result> {
    const request = {
      method: "GET",
      path: `/v1/entities/ledger/${encodeURIComponent(id)}${path}`,
      member,
      isUrgent: true,
    };
    return (await this.caller.perform<Record<string, unknown>>(request))[member] as Result;
  }
}
