// A cluster, and the calls that every entity has.

import { checkOptions, checkSurplus, keyField, requireText, search, withoutIndex } from "./arguments.js";
import { type _AtomicOptions, type _AtomicRequests, type _AtomicResults, performAtomic } from "./atomic.js";
import { completeBatch, requireRemembered } from "./batches.js";
import { newCommand } from "./commands.js";
import type { Refused } from "./errors.js";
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
import { hasTransfers, limitsOf, receiptOf, unfinishedOf, waitOf } from "./receipts.js";
import type { _Command, _CommandName, _Replied, Erased, Prepared, Receipt, Snapshot } from "./results.js";
import { _Caller } from "./retries.js";

/** A cluster's nodes, which share the calls: each can answer for any entity. Its connections stay open. */
export class Cluster {
  /** @internal */
  readonly _caller: _Caller;

  /** `urls`: a list, or one text with commas between them. */
  constructor(urls: string | string[], options: ClusterOptions = {}) {
    checkOptions(options, [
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
  ): Promise<Array<Result | Refused>> {
    checkSurplus(surplus);
    checkOptions(options, ["waitSeconds", "signal"]);
    return completeBatch(this._caller, requests, options);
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
    const { endings, openReservations, nodes, resender, timeout } = this._caller;
    while (endings.size > 0) await Promise.allSettled(endings);
    for (const subject of openReservations.values()) console.warn(`${subject}its client is being closed`);
    openReservations.clear();
    await resender.finish(timeout).finally(() => {
      for (const node of nodes) node.connections?.closeIdle();
    });
  }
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
  ): Promise<Receipt<Reply>> {
    checkSurplus(surplus);
    checkOptions(options, ["key", "ifRevision", "waitSeconds", "signal"]);
    const command = this._command(name, options);
    if (options.ifRevision === null) throw new RangeError("ifRevision is a revision, not null");
    const fields = keyField(command);
    if (options.ifRevision !== undefined) fields["If-Match"] = `"${options.ifRevision}"`;
    const wait = waitOf(options.waitSeconds, hasTransfers(this._kind, body));
    const limits = limitsOf(this._kind, body);
    const path = `${this._path}/${sentName(name)}${search({ wait })}`;
    const request = {
      method: "POST",
      path,
      member: "receipt",
      body: encoded(body),
      fields,
      waitMilliseconds: 1_000 * (wait ?? 0),
      isQuick: !wait,
      signal: options.signal,
    };
    if (mayBeForgotten(command)) await requireRemembered(this._caller, command, [this._id], options.signal);
    const answer = await this._caller.perform<_Replied>(request, command);
    const receipt = receiptOf<Reply>(answer, false, limits);
    const error = wait && unfinishedOf(this._caller, command, answer, receipt);
    if (error) throw error;
    return receipt;
  }

  protected async _ask<Reply>(name: string, body: unknown, options: AskOptions, surplus: unknown[]): Promise<Reply> {
    checkSurplus(surplus);
    checkOptions(options, ["isLocal", "signal"]);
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
    checkOptions(options, ["key", "ifRevision"]);
    const command = this._command(name, options);
    const _text = encoded({
      kind: this._kind,
      id: textOf(this._id),
      command: sentName(name),
      payload,
      key: textOf(command.key),
      ifRevision: options.ifRevision,
    });
    const limits = limitsOf(this._kind, payload);
    return {
      key: command.key,
      _text,
      _result: limits ? (answer, isReplayed) => receiptOf(answer, isReplayed, limits) : receiptOf,
      _command: command,
      _hasTransfers: hasTransfers(this._kind, payload),
    };
  }

  protected _prepareQuery<Reply>(query: string, payload: unknown, surplus: unknown[]): Prepared<Reply> {
    checkSurplus(withoutIndex(surplus));
    return {
      _text: encoded({ kind: this._kind, id: textOf(this._id), query, payload }),
      _result: (answer) => answer.reply as Reply,
    };
  }

  /** The balance of a counter or a ledger. */
  protected _prepareGet(surplus: unknown[]): Prepared<number> {
    return { ...this._prepareQuery("balance", {}, surplus), _result: ({ reply }) => Object(reply).balance ?? reply };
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
  protected async _ttl(name: string, options: _CallOptions, surplus: unknown[]): Promise<number | null> {
    checkSurplus(surplus);
    checkOptions(options, ["signal"]);
    const path = `/v1/timers/${this._kind}/${encodeURIComponent(this._id)}`;
    const request = { method: "GET", path, member: "timers", isQuick: true, signal: options.signal };
    const { timers } = await this._caller.perform<{ timers: { name?: string; dueInMilliseconds: number }[] }>(request);
    const expiry = timers.find((timer) => timer.name === name);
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
