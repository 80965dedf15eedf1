export { Cluster, Entity } from "./entities.js";
export {
  type ErrorDetails,
  HoldfastError,
  IncompleteBatch,
  isRefused,
  NotCommitted,
  OutcomeUnknown,
  Refused,
  Undelivered,
} from "./errors.js";
export type { Kind } from "./kinds.js";
export { type AskOptions, type ClusterOptions, type FeedOptions, NO_KEY, type SendOptions } from "./options.js";
export * from "./printed.js";
export {
  type LedgerEstimate,
  LedgerReservation,
  type LedgerReservationOptions,
  type LedgerStanding,
} from "./reservations.js";
export type {
  Aggregated,
  AggregatedGroup,
  Change,
  Erased,
  Listed,
  Prepared,
  Receipt,
  Recorded,
  Snapshot,
} from "./results.js";
export * from "./schemas.js";
