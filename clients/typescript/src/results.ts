// What calls return.

/** A method may send another command than its own. A refusal names the one that was called. */
export type _CommandName = string | { called: string; sent: string };

export interface _Command {
  readonly kind: string;
  readonly id: string;
  readonly name: string;
  readonly key: string | undefined;
  /** Whether the caller chose the key. */
  readonly hasOwnKey?: boolean;
  /** Whether its key may have been sent without this object's knowledge. */
  isHandedOver?: boolean;
  /** When this object was first sent, in seconds since 1970. */
  sentAt?: number;
  mayHaveHappened: boolean;
}

/** Proof that a command took effect: it is on the disks of a majority. */
export interface Receipt<Reply> {
  reply: Reply;
  shard: string;
  index: number;
  term: number;
  revision: number;
  /**
   * True if the key was used before, perhaps by a retry within this call: this is the first answer, and nothing
   * happened again.
   */
  replayed?: boolean;
  /** After `waitSeconds: 0`: why the command's messages and effects have not ended yet. */
  unfinished?: string;
  /** What the command's limit still allows, if it has one. */
  remaining?: number;
  /** The seconds until the entity's window ends, rounded up, if one is running. */
  expiresIn?: number;
}

/** A node's answer to a command. That to a query has only the reply. */
export interface _Replied {
  reply: unknown;
  receipt: Erased["receipt"];
  id?: string;
  expiresIn?: number;
  unfinished?: string;
  undelivered?: boolean;
}

/** A command or query for a batch. A command has its key already, so it takes effect once, however often it is sent. */
export interface Prepared<Result> {
  readonly key?: string;
  readonly _text: string;
  readonly _result: (answer: _Replied, isReplayed: boolean) => Result;
  readonly _command?: _Command;
  readonly _hasTransfers?: boolean;
}

/** An entity's state after `revision` events. */
export interface Snapshot<State> {
  state: State;
  revision: number;
}

/** An entity in a list. */
export interface Listed<State> {
  id: string;
  revision: number;
  state: State;
}

/**
 * An event in a kind's feed. The last one of each batch has a position: store it when everything up to there is
 * processed, and continue `after` it.
 */
export interface Change<Type, Data> {
  id: string;
  revision: number;
  type: Type;
  data: Data;
  shard: string;
  index: number;
  recordedAt: string;
  requestID?: string;
  /** Who sent the event's command, if the node requires authentication. */
  caller?: string;
  position?: string;
}

/** An event of one entity. That of a counter has its `cause` (add, set or expire) and the `balance` after it. */
export type Recorded<Event> = Event extends unknown
  ? Omit<Event, "id" | "shard" | "position"> & { cause?: string; balance?: number }
  : never;

/** The number of entities, and the values that were asked for. Without entities, `min` and `max` are null. */
export interface Aggregated {
  count: number;
  sum?: number;
  min?: number | string | null;
  max?: number | string | null;
  /** With `groupBy`, in the order of their keys. */
  groups?: AggregatedGroup[];
}

/** The entities for which `groupBy` has the value `key`. */
export interface AggregatedGroup extends Omit<Aggregated, "groups"> {
  key: number | string | null;
}

/** The entity is no longer served. `clean` has the nodes that have overwritten it, and `pending` the others. */
export interface Erased {
  receipt: { shard: string; index: number; term: number; revision: number };
  clean: number[];
  /** The data is gone from every node only if this is empty. Otherwise do not erase again. */
  pending: Array<{ node: number; reason: string }>;
  /** Set if nodes are pending: says how to wait for them. */
  advice?: string;
}
