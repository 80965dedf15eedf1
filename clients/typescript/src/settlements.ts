// Finds an earlier settlement in a ledger's history.

import { HoldfastError } from "./errors.js";
import type { _Caller } from "./retries.js";
import type { LedgerEvent, LedgerSettled } from "./schemas.js";

const eventsPerPage = 256;

export async function readLedger<Result>(caller: _Caller, id: string, path: string, member: string): Promise<Result> {
  const request = {
    method: "GET",
    path: `/v1/entities/ledger/${encodeURIComponent(id)}${path}`,
    member,
    isUrgent: true,
  };
  return (await caller.perform<Record<string, unknown>>(request))[member] as Result;
}

/** Searches backwards, because a stored key belongs to a late event. */
export async function findSettlement(
  caller: _Caller,
  id: string,
  matches: (settled: LedgerSettled, key: unknown) => boolean,
): Promise<LedgerSettled | undefined> {
  let end = await readLedger<number>(caller, id, "", "revision");
  let count = Math.min(eventsPerPage, end);
  while (count > 0) {
    let events: LedgerEvent[] = [];
    try {
      events = await readLedger(caller, id, `/events?after=${end - count}&limit=${count}`, "events");
    } catch (error) {
      if (!(error instanceof HoldfastError && error.status === 410)) throw error;
    }
    // The page begins in trimmed history, or was too large for one response.
    if ((events.at(-1)?.revision ?? 0) < end) {
      count = Math.floor(count / 2);
      continue;
    }
    for (const event of events.reverse()) {
      if (event.type === "settled" && matches(event.data, event.requestID)) return event.data;
    }
    end -= count;
    count = Math.min(count, end);
  }
  return undefined;
}
