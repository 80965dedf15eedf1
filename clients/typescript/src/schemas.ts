// Written by clients/print from the output of `holdfast client`: do not edit it.
// biome-ignore-all lint/suspicious/noExplicitAny: programs rely on it as the type of a value without a schema.

import type { Change } from "./results.js";

export interface CounterState {
  balance: number;
}

export interface CounterIncremented {
  by: number;
}

export type CounterEvent = Change<"incremented", CounterIncremented>;

export interface CounterAdd {
  by: number;
  min?: number | null;
  max?: number | null;
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
}

export interface CounterRefusal {
  balance: number;
  by: number;
  min?: number | null;
  max?: number | null;
  expiresAt?: number | null;
}

export interface CounterIncrement {
  by: number;
  min?: number | null;
  max?: number | null;
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
}

export interface CounterSet {
  to: number;
}

export interface LedgerStateHold {
  by: number;
  until: number;
}

export interface LedgerExpired {
  by: number;
  until: number;
}

export interface LedgerChange {
  kind?: "ledger" | "counter" | null;
  id: string;
  by: number;
  hold?: string | null;
}

export interface LedgerStateUndelivered {
  revision: number;
  change: LedgerChange;
  reason: string;
}

export interface LedgerWindow {
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
  until?: number | null;
}

export interface LedgerState {
  balance: number;
  held: number;
  available: number;
  holds: Record<string, LedgerStateHold>;
  expired: Record<string, LedgerExpired>;
  undelivered: Array<LedgerStateUndelivered>;
  unlistedThrough?: number | null;
  window?: LedgerWindow | null;
}

export interface LedgerAlso {
  kind?: "ledger" | "counter" | null;
  id: string;
  by: number;
  hold?: string | null;
}

export interface LedgerAdded {
  by: number;
  balance: number;
  note?: string | null;
  from?: string | null;
  also?: Array<LedgerAlso> | null;
}

export interface LedgerReserved {
  by: number;
  balance: number;
  hold: string;
  estimate: number;
  until: number;
  note?: string | null;
}

export interface LedgerExtended {
  by: number;
  balance: number;
  hold: string;
  estimate: number;
  until: number;
  note?: string | null;
}

export interface LedgerSettled {
  by: number;
  balance: number;
  hold: string;
  estimate: number;
  late?: boolean | null;
  note?: string | null;
  from?: string | null;
  also?: Array<LedgerAlso> | null;
}

export interface LedgerReleased {
  by: number;
  balance: number;
  hold: string;
  estimate: number;
}

export interface LedgerEventExpired {
  by: number;
  balance: number;
  hold: string;
  estimate: number;
}

export interface LedgerForgotten {
  by: number;
  balance: number;
  through: number;
}

export interface LedgerEventUndelivered {
  by: number;
  balance: number;
  revision: number;
  change: LedgerChange;
  reason: string;
}

export interface LedgerWindowStarted {
  by: number;
  balance: number;
  until: number;
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
}

export interface LedgerWindowEnded {
  by: number;
  balance: number;
}

export type LedgerEvent =
  | Change<"added", LedgerAdded>
  | Change<"reserved", LedgerReserved>
  | Change<"extended", LedgerExtended>
  | Change<"settled", LedgerSettled>
  | Change<"released", LedgerReleased>
  | Change<"expired", LedgerEventExpired>
  | Change<"forgotten", LedgerForgotten>
  | Change<"undelivered", LedgerEventUndelivered>
  | Change<"windowStarted", LedgerWindowStarted>
  | Change<"windowEnded", LedgerWindowEnded>;

export interface LedgerAdd {
  by: number;
  min?: number | null;
  max?: number | null;
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
  note?: string | null;
  also?: Array<LedgerAlso> | null;
}

export interface LedgerAddReply {
  balance: number;
  held: number;
  available: number;
}

export interface LedgerRefusal {
  reason: "limit" | "unknown-hold" | "hold-differs" | "wrong-sign" | "too-many-holds" | "overflow" | "has-window" | "not-empty";
  balance: number;
  held: number;
  available: number;
  by?: number | null;
  min?: number | null;
  max?: number | null;
  hold?: string | null;
  estimate?: number | null;
  expiresAt?: number | null;
}

export interface LedgerReserve {
  hold: string;
  by: number;
  min?: number | null;
  max?: number | null;
  expiresIn?: number | null;
  per?: "minute" | "hour" | "day" | "month" | null;
  releaseIn?: number | null;
  note?: string | null;
}

export interface LedgerReserveReply {
  balance: number;
  held: number;
  available: number;
  until: number;
}

export interface LedgerSettle {
  hold: string;
  by: number;
  note?: string | null;
  also?: Array<LedgerAlso> | null;
  strict?: boolean | null;
}

export interface LedgerSettleReply {
  balance: number;
  held: number;
  available: number;
  overrun: number;
  late: boolean;
  call?: string | null;
  estimates?: string | null;
}

export interface LedgerRelease {
  hold: string;
}

export interface LedgerReleaseReply {
  balance: number;
  held: number;
  available: number;
}

export interface LedgerBalanceReply {
  balance: number;
  held: number;
  available: number;
}

export interface LedgerHolds {
  after?: string | null;
}

export interface LedgerHoldsReplyHold {
  hold: string;
  by: number;
  until: number;
}

export interface LedgerHoldsReply {
  balance: number;
  held: number;
  available: number;
  holds: Array<LedgerHoldsReplyHold>;
  next?: string | null;
}

export interface LedgerUndelivered {
  of?: number | null;
}

export interface LedgerUndeliveredReplyUndelivered {
  revision: number;
  change: LedgerChange;
  reason: string;
}

export interface LedgerUndeliveredReply {
  balance: number;
  held: number;
  available: number;
  undelivered: Array<LedgerUndeliveredReplyUndelivered>;
  complete: boolean;
}

export interface LedgerAttempts {
  prefix?: string | null;
}

export interface LedgerAttemptsReplyHold {
  hold: string;
  by: number;
  until: number;
}

export interface LedgerAttemptsReply {
  balance: number;
  held: number;
  available: number;
  holds: Array<LedgerAttemptsReplyHold>;
}

export interface _Refusals {
  "counter": {
    "add": CounterRefusal;
    "increment": CounterRefusal;
    "set": any;
  };
  "ledger": {
    "add": LedgerRefusal;
    "increment": LedgerRefusal;
    "reserve": LedgerRefusal;
    "settle": LedgerRefusal;
    "release": LedgerRefusal;
  };
}
