// How a call can fail.
//
// A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once.
// It ends in one of four ways: with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened),
// or OutcomeUnknown (it may have happened: send it again under the error's key).

import { remainingOf } from "./remaining.js";
import type { Receipt } from "./results.js";
import type { _Refusals } from "./schemas.js";

/** What a node has found under the key of a reservation's settlement. */
export interface _PaymentOutcome {
  outcome: "unpaid" | "paid" | "other-call" | "refused";
  id?: string;
}

/** The `error` of an answer. */
export interface ErrorDetails {
  code?: string;
  message?: string;
  requestID?: string;
  refusal?: unknown;
  oldestPosition?: string;
  /** From `events` of one entity: the last revision that is trimmed or erased. Pass it as `after` to go on. */
  resumeAfter?: number;
  /** From `atomic` or `reserve`: the entity that failed. */
  id?: string;
  /** From `atomic`: the position of the command that was refused. */
  index?: number;
  payment?: _PaymentOutcome;
}

/** Any error. `status` is the HTTP status, or 0 if no node answered. */
export class HoldfastError extends Error {
  readonly code: string;
  constructor(
    readonly status: number,
    readonly details: ErrorDetails,
  ) {
    super(details.message ?? `HTTP status ${status}`);
    this.name = new.target.name;
    this.code = details.code ?? "unavailable";
  }

  /** Restores an error from its JSON, or from `{ ...error }`, which another process or a worker has sent. */
  static from(sent: {
    name: string;
    status: number;
    details: ErrorDetails;
    key?: string;
    kind?: string;
    command?: string;
    retryAfterSeconds?: number;
    receipt?: Receipt<unknown>;
    results?: unknown[];
  }): HoldfastError {
    if (sent.receipt) return new Undelivered(sent.status, sent.details, sent.receipt);
    if (sent.results) return new IncompleteBatch(sent.status, sent.details, sent.results);
    if (sent.name === Refused.name) {
      return new Refused(sent.status, sent.details, sent.kind, sent.command, sent.retryAfterSeconds);
    }
    if (sent.name === OutcomeUnknown.name) return new OutcomeUnknown(sent.status, sent.details, sent.key ?? "");
    return new (sent.name === NotCommitted.name ? NotCommitted : HoldfastError)(sent.status, sent.details);
  }
}

/** The entity refused the command, for the reason in `refusal`. Nothing happened. */
export class Refused extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly kind?: string,
    readonly command?: string,
    /** The seconds until the limit resets, if the response says so. A retry after that needs a new key. */
    readonly retryAfterSeconds?: number,
  ) {
    super(status, details);
  }

  get refusal(): unknown {
    return this.details.refusal;
  }

  /** What the limit of a counter or ledger still allows; undefined for any other refusal. */
  get remaining(): number | undefined {
    return remainingOf(this.refusal, this.refusal);
  }
}

/**
 * Whether an entity of this kind has refused this command. If so, `error.refusal` has the command's type of refusal.
 */
export function isRefused<_Kind extends keyof _Refusals, _Name extends keyof _Refusals[_Kind]>(
  error: unknown,
  kind: _Kind,
  command: _Name,
): error is Refused & { readonly refusal: _Refusals[_Kind][_Name] } {
  return error instanceof Refused && error.kind === kind && error.command === command;
}

/**
 * Nothing happened, and nothing will: no node could execute the command in time. Another client may still have sent the
 * same key.
 */
export class NotCommitted extends HoldfastError {}

/**
 * The command may have taken effect, or may do so later. Send it again under `key` to find out; after NO_KEY that is
 * empty.
 */
export class OutcomeUnknown extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly key: string,
  ) {
    super(status, details);
  }
}

/**
 * The command took effect, and has its `receipt`. But a receiver has refused one of its transfers or messages. This is
 * final: nothing is refunded. A retry under the same key throws it again, except that of a `reserve` block.
 */
export class Undelivered extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly receipt: Receipt<unknown>,
  ) {
    super(status, details);
  }
}

/**
 * Some requests of a batch have neither a result nor a refusal. `status` and `code` are those of the first. `results`
 * has each request's result or error. To retry, pass the same prepared requests again.
 */
export class IncompleteBatch extends HoldfastError {
  constructor(
    status: number,
    details: ErrorDetails,
    readonly results: unknown[],
  ) {
    super(status, details);
  }
}
