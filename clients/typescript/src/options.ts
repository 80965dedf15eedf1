// The options of a client and of its calls.

import type { _Filters } from "./filters.js";

export interface ClusterOptions {
  token?: string;
  /** The time-out for a call with all its attempts. By default 30,000, and its wait behind calls that get answers. */
  timeoutMilliseconds?: number;
  /** The most requests in one part of a batch; 1,000 by default. */
  batchCountMax?: number;
  /** The most bytes in one part of a batch; 1 MiB by default. */
  batchBytesMax?: number;
  /** For each node; by default 128, and 512 for all. Further calls wait for their turn. */
  connectionsMax?: number;
  /** Read integers beyond 2^53 as `bigint`, although their type says `number`. By default they throw. */
  exactIntegers?: boolean;
  /**
   * The default is "node:http" in Node.js 20.16 and newer, and "fetch" elsewhere. "fetch" takes much more CPU time in
   * Node.js. Choose it if you depend on something that configures or observes `fetch`, such as a proxy or a mock.
   */
  transport?: "fetch" | "node:http";
}

export interface _CallOptions {
  /** Ends the call with the signal's reason, or with OutcomeUnknown if a single command may have taken effect. */
  signal?: globalThis.AbortSignal | null;
}

/**
 * As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried.
 */
export const NO_KEY = "\0no key";

export interface SendOptions extends _CallOptions {
  /** The Idempotency-Key, or NO_KEY; by default generated for each call. */
  key?: string;
  /** Only execute the command if the entity has this revision. */
  ifRevision?: number;
  /** Wait up to so many seconds, at most 60, for the command's messages and effects; 10 for a ledger's `also`. */
  waitSeconds?: number;
}

export interface _BatchOptions extends _CallOptions {
  /** Each part waits up to so many seconds, at most 60, for the end of its commands' messages and effects. */
  waitSeconds?: number;
}

/** A batch waits as a whole. */
export type _PrepareOptions = SendOptions & { waitSeconds?: undefined };

export interface _ParameterOptions {
  /** The values of the expressions' named parameters, such as `{ limit: 10 }` for "balance < :limit". */
  params?: Record<string, unknown>;
}

export type _ListOptions = _Filters &
  _ParameterOptions &
  _CallOptions & {
    /** As "balance desc"; needs a limit of at most 1,024. */
    orderBy?: string;
    limit?: number;
  };

export type _AggregateOptions = _Filters &
  _ParameterOptions &
  _CallOptions & { sum?: string; min?: string; max?: string; groupBy?: string };

export interface AskOptions extends _CallOptions {
  /** Ask one replica, which may be a moment behind. */
  isLocal?: boolean;
}

export interface FeedOptions extends _CallOptions {
  /** A position; by default the feed begins with the oldest event. */
  after?: string;
  types?: string[];
}
