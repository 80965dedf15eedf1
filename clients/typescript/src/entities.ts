// A cluster, and the calls that every entity has.

import {
  checkOptions,
  checkSurplus,
  keyField,
  requireText,
  search,
  warnOfUnknownOptions,
  warnOnce,
  within,
  withoutIndex,
} from "./arguments.js";
import { type _AtomicOptions, type _AtomicRequests, type _AtomicResults, performAtomic } from "./atomic.js";
import { performBatch, requireRemembered } from "./batches.js";
import { newCommand } from "./commands.js";
import type { HoldfastError } from "./errors.js";
import { encoded, textOf } from "./json.js";
import { mayBeForgotten } from "./keys.js";
import type {
  _BatchOptions,
  _CallOptions,
  _PrepareOptions,
  AskOptions,
  ClusterOptions,
  SendOptions,
} from "./options.js";
import type { _Command, _CommandName, _Replied, Erased, Prepared, Receipt, Snapshot } from "./results.js";
import { _Caller } from "./retries.js";

/** A cluster's nodes, which share the calls: each can answer for any entity. Its connections stay open. */
export class Cluster {
  /** @internal */
  readonly _caller: _Caller;

  /** `urls`: a list, or one text with commas between them. */
  constructor(urls: string | string[], options: ClusterOptions = {}) {
    // They may be an application's whole configuration, with limits of its own.
    warnOfUnknownOptions(options, [
      "token",
      "timeoutMilliseconds",
      "batchCountMax",
      "batchBytesMax",
      "connectionsMax",
      "exactIntegers",
      "transport",
    ]);
    this._caller = new _Caller(urls, options);
  }

  protected _batch<Result>(
    requests: Iterable<Prepared<Result>>,
    options: _BatchOptions,
    surplus: unknown[],
  ): Promise<Array<Result | HoldfastError>> {
    checkSurplus(surplus);
    checkOptions(options, ["waitSeconds", "signal"]);
    return performBatch(this._caller, requests, options.signal, false, options.waitSeconds);
  }

  protected _atomic<_Requests extends _AtomicRequests>(
    requests: _Requests,
    options: _AtomicOptions,
    surplus: unknown[],
  ): Promise<_AtomicResults<_Requests>> {
    checkSurplus(surplus);
    return performAtomic(this._caller, requests, options) as Promise<_AtomicResults<_Requests>>;
  }

  protected async _close(): Promise<void> {
    const { endings, openReservations, nodes } = this._caller;
    while (endings.size > 0) await Promise.allSettled(endings);
    for (const subject of openReservations.values()) console.warn(`${subject}its client is being closed`);
    openReservations.clear();
    for (const node of nodes) node.connections?.closeIdle();
  }
}

function receiptOf<Reply>({ receipt, ...rest }: _Replied, isReplayed = false): Receipt<Reply> {
  const fields = { ...rest, ...receipt, ...(isReplayed ? { replayed: true } : {}) };
  // It is not enumerable, so a receipt still equals a plain object with the same fields.
  return Object.defineProperty(fields, globalThis.Symbol.toPrimitive, { value: primitiveOf }) as Receipt<Reply>;
}

/** Without it, `await counter.increment() > 3` would always be false. */
function primitiveOf(this: Receipt<unknown>, hint: string): unknown {
  const advice = "cannot be compared: use the fields of its `reply`";
  if (hint === "string") return "[object Object]";
  if (typeof this.reply !== "object") return this.reply;
  if (hint === "number") throw new TypeError(`this receipt ${advice}`);
  // `==` gives the same hint as `+`, which callers use for log lines.
  warnOnce("a receipt whose reply is an object", advice);
  return "[object Object]";
}

function sentName(name: _CommandName): string {
  return typeof name === "string" ? name : name.sent;
}

/** An entity, for commands and queries. */
export class Entity<State> {
  private readonly _caller: _Caller;
  private readonly _path: string;

  constructor(
    cluster: Cluster,
    private readonly _kind: string,
    private readonly _id: string,
  ) {
    requireText("an id", _id);
    if (_id === "." || _id === "..") {
      throw new RangeError(`in a URL “${_id}” is no name: this entity cannot be reached with fetch`);
    }
    this._caller = cluster._caller;
    this._path = `/v1/entities/${_kind}/${encodeURIComponent(_id)}`;
  }

  /** Its current state, or that at an earlier revision or time. */
  state(
    options: AskOptions & { revision?: number; at?: Date | string } = {},
    ...surplus: []
  ): Promise<Snapshot<State>> {
    checkSurplus(surplus);
    checkOptions(options, ["revision", "at", "isLocal", "signal"]);
    const { revision, isLocal, signal } = options;
    const at = options.at instanceof Date ? options.at.toISOString() : options.at;
    if (`${at}` === "" || `${revision}` === "") {
      throw new RangeError("the time or revision is empty; leave it out to read the current state");
    }
    const path = this._path + search({ revision, at, consistency: isLocal ? "local" : undefined });
    return this._caller.perform({
      method: "GET",
      path,
      member: "state",
      isQuick: revision === undefined && at === undefined,
      isLocal,
      signal,
    });
  }

  private _command(name: _CommandName, options: SendOptions): _Command {
    return newCommand(this._kind, this._id, typeof name === "string" ? name : name.called, options);
  }

  protected async _send<Reply>(
    name: _CommandName,
    body: unknown,
    options: SendOptions,
    surplus: unknown[],
    isUrgent = false,
  ): Promise<Receipt<Reply>> {
    checkSurplus(surplus);
    checkOptions(options, ["key", "ifRevision", "waitSeconds", "signal"], [body]);
    const command = this._command(name, options);
    if (options.ifRevision === null) throw new RangeError("ifRevision is a revision, not null");
    const fields = keyField(command);
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const waitMilliseconds = within("waitSeconds", options.waitSeconds ?? 0, 0, Infinity) * 1_000;
    const path = `${this._path}/${sentName(name)}${search({ wait: options.waitSeconds })}`;
    const request = {
      method: "POST",
      path,
      member: "receipt",
      body: encoded(body),
      fields,
      waitMilliseconds,
      isQuick: waitMilliseconds === 0,
      isUrgent,
      signal: options.signal,
    };
    if (mayBeForgotten(command)) await requireRemembered(this._caller, command, [this._id], options.signal);
    return receiptOf(await this._caller.perform<_Replied>(request, command));
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions, surplus: unknown[]): Promise<Reply> {
    checkSurplus(surplus);
    checkOptions(options, ["isLocal", "signal"], [body]);
    const { isLocal, signal } = options;
    const path = `${this._path}/${name}${isLocal ? "?consistency=local" : ""}`;
    const request = { method: "POST", path, member: "reply", body: encoded(body), isQuick: true, isLocal, signal };
    return (await this._caller.perform<{ reply: Reply }>(request)).reply;
  }

  protected _prepareCommand<Reply>(
    name: _CommandName,
    payload: unknown,
    options: _PrepareOptions,
    surplus: unknown[],
  ): Prepared<Receipt<Reply>> {
    checkSurplus(surplus);
    if (options.waitSeconds) throw new TypeError("a batch waits as a whole: pass waitSeconds to `batch`");
    checkOptions(options, ["key", "ifRevision"], [payload]);
    const command = this._command(name, options);
    const _text = encoded({
      kind: this._kind,
      id: textOf(this._id),
      command: sentName(name),
      payload,
      key: textOf(command.key),
      ifRevision: options.ifRevision,
    });
    return { key: command.key, _text, _result: receiptOf, _command: command };
  }

  protected _prepareQuery<Reply>(query: string, payload: unknown, surplus: unknown[]): Prepared<Reply> {
    checkSurplus(withoutIndex(surplus));
    return {
      _text: encoded({ kind: this._kind, id: textOf(this._id), query, payload }),
      _result: (answer) => answer.reply as Reply,
    };
  }

  protected async *_events<Event extends { revision: number }>(
    options: _CallOptions & { after?: number },
    surplus: unknown[],
  ): AsyncIterableIterator<Event> {
    checkSurplus(surplus);
    checkOptions(options, ["after", "signal"]);
    for (let { after = 0 } = options; ; ) {
      const page = await this._caller.perform<{ events: Event[]; more: boolean }>({
        method: "GET",
        path: `${this._path}/events${search({ after, limit: 1_024 })}`,
        member: "events",
        signal: options.signal,
      });
      yield* page.events;
      if (!page.more) return;
      // A page is empty if the program's upcasts drop all of its events.
      after = page.events.at(-1)?.revision ?? after + 1;
    }
  }

  /** A node measures the time, because the caller's clock may differ from the shard's. */
  protected async _ttl(options: _CallOptions, surplus: unknown[]): Promise<number | null> {
    checkSurplus(surplus);
    checkOptions(options, ["signal"]);
    const path = `/v1/timers/${this._kind}/${encodeURIComponent(this._id)}`;
    const request = { method: "GET", path, member: "timers", isQuick: true, signal: options.signal };
    const { timers } = await this._caller.perform<{ timers: { name?: string; dueInMilliseconds: number }[] }>(request);
    const expiry = timers.find((timer) => timer.name === "expiry");
    return expiry ? Math.ceil(Number(expiry.dueInMilliseconds) / 1_000) : null;
  }

  protected async _erase(options: SendOptions, surplus: unknown[]): Promise<Erased> {
    checkSurplus(surplus);
    checkOptions(options, ["key", "signal"]);
    const command = this._command("erase", { key: options.key });
    if (mayBeForgotten(command)) await requireRemembered(this._caller, command, [this._id], options.signal);
    return this._caller.perform(
      { method: "DELETE", path: this._path, member: "receipt", fields: keyField(command), signal: options.signal },
      command,
    );
  }
}
