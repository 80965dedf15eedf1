// Sends a batch in parts, and repeats the requests that have no final answer.
//
// An entity's requests take effect in their order. The node keeps that order within a part. The client sends no request
// while an earlier one for that entity is left without a final result.

import { search } from "./arguments.js";
import { type ErrorDetails, HoldfastError, IncompleteBatch, NotCommitted, OutcomeUnknown, Refused } from "./errors.js";
import { encoded, inexactError, textOf } from "./json.js";
import { keyExpired, mayBeForgotten } from "./keys.js";
import type { _BatchOptions, _CallOptions } from "./options.js";
import { unfinishedOf, waitOf } from "./receipts.js";
import type { _Command, _Replied, Prepared } from "./results.js";
import { _Attempts, type _Caller } from "./retries.js";
import { now } from "./timing.js";
import { _Failure } from "./transport.js";

const keyIsKnown = ["accepted", "refused", "request-id-conflict", "erased"];
const notItsTurn = "not sent, because an earlier request of the batch for this entity has no final result";

/** A request of a batch, and its latest result. */
interface _Item {
  prepared: Prepared<unknown>;
  command: _Command | undefined;
  result?: unknown;
}

/** What the requests for all parts have in common. */
interface _Head {
  path: string;
  waitMilliseconds: number;
  isUrgent: boolean;
}

interface _Results {
  results: Array<{ status: number; body: _Replied & { error: ErrorDetails }; replayed?: boolean; retryAfter?: number }>;
}

/** Throws unless each result is a receipt, a reply or a refusal. */
export async function completeBatch<Result>(
  caller: _Caller,
  requests: Iterable<Prepared<Result>>,
  { signal, waitSeconds }: _BatchOptions,
): Promise<Array<Result | Refused>> {
  const results = await performBatch(caller, requests, signal, false, waitSeconds);
  const errors = results.filter(
    (each): each is HoldfastError => each instanceof HoldfastError && !(each instanceof Refused),
  );
  const [first] = errors;
  if (!first) return results as Array<Result | Refused>;
  const message = `${errors.length} of the batch's ${results.length} requests have failed, the first with: ${first.message}`;
  throw new IncompleteBatch(first.status, { code: first.code, message }, results);
}

export async function performBatch<Result>(
  caller: _Caller,
  requests: Iterable<Prepared<Result>>,
  signal?: _CallOptions["signal"],
  isUrgent = false,
  waitSeconds?: number,
): Promise<Array<Result | HoldfastError>> {
  const items = [...requests].map((prepared): _Item => {
    if (typeof prepared?._text !== "string") {
      throw new TypeError("a batch takes the results of `prepare`; a command without it has been sent by itself");
    }
    const command = prepared._command;
    // Without a key, it is a new command each time.
    return {
      prepared,
      command: command && command.key === undefined ? { ...command, mayHaveHappened: false } : command,
    };
  });
  const wait = waitOf(
    waitSeconds,
    items.some(({ prepared }) => prepared._hasTransfers),
  );
  const head = { path: `/v1/batch${search({ wait })}`, waitMilliseconds: 1_000 * (wait ?? 0), isUrgent };
  const blocked = new globalThis.Set<string>();
  // The next request is the last.
  const waiting = [...items].reverse();
  let answeredAt = now();
  for (let bytesMax = caller.bytesMax; waiting.length > 0; ) {
    const taken = takePart(waiting, caller.countMax, bytesMax);
    const hasOldKeys = taken.some(({ command }) => command && mayBeForgotten(command));
    const part = inTurn(caller, taken, hasOldKeys ? await withoutForgotten(caller, taken, signal) : taken, blocked);
    if (part.length === 0) continue;
    const attempts = new _Attempts(caller, signal, head.waitMilliseconds);
    const tooLarge = await performPart(caller, attempts, part, head, blocked);
    if (signal?.aborted) throw signal.reason;
    if (tooLarge.length > 0) {
      bytesMax = byteCount(batchBody(tooLarge)) / 2;
      waiting.push(...[...tooLarge].reverse());
    } else if (!part.every((item) => item.result instanceof HoldfastError && item.result.status === 0)) {
      answeredAt = now();
    } else if (attempts.isExhausted || now() >= answeredAt + caller.timeout) {
      // Each further part would wait for the whole time-out, too.
      break;
    }
  }
  const unsent = new _Failure(0, { message: "not sent, as no node responded to earlier requests of the batch" }, false);
  for (const item of waiting) item.result = caller.noteFailure(item.command, unsent).error;
  return items.map((item) => item.result as Result | HoldfastError);
}

/** What has happened under each key. */
export function lookUp(
  caller: _Caller,
  keys: Array<{ kind: string; id: string; key: string | undefined }>,
  signal?: _CallOptions["signal"],
): Promise<Array<string | HoldfastError>> {
  const requests = keys.map(({ kind, id, key }) => ({
    _text: encoded({ kind, id: textOf(id), outcomeOf: `${key}`.trim() }),
    _result: (answer: object) => (answer as { outcome: string }).outcome,
  }));
  return performBatch(caller, requests, signal, true);
}

/** The error for a command with an old generated key, unless a lookup shows that the shard will replay its result. */
function forgotten(command: _Command, outcomes: Array<string | HoldfastError>): OutcomeUnknown | undefined {
  if (outcomes.some((each) => keyIsKnown.includes(each instanceof HoldfastError ? each.code : each))) return undefined;
  const failure = outcomes.find((each): each is HoldfastError => each instanceof HoldfastError);
  const details = failure?.details ?? { code: "key-expired", message: keyExpired };
  return new OutcomeUnknown(failure?.status ?? 504, details, command.key ?? "");
}

/**
 * For a command that `mayBeForgotten`: throws if sending it to these entities could apply it a second time.
 * Other commands must not await it, or later calls would overtake them.
 */
export async function requireRemembered(
  caller: _Caller,
  command: _Command,
  ids: string[],
  signal?: _CallOptions["signal"],
): Promise<void> {
  const keys = ids.map((id) => ({ ...command, id }));
  const error = forgotten(command, await lookUp(caller, keys, signal));
  if (error) throw error;
}

/** Does the same for a part of a batch, and returns the requests that can be sent. */
async function withoutForgotten(caller: _Caller, items: _Item[], signal?: _CallOptions["signal"]): Promise<_Item[]> {
  const old = items.flatMap((item) => (item.command && mayBeForgotten(item.command) ? { ...item.command, item } : []));
  const outcomes = await lookUp(caller, old, signal);
  for (const [place, each] of old.entries()) each.item.result = forgotten(each, outcomes.slice(place, place + 1));
  const failed = new globalThis.Set(old.map(({ item }) => item).filter((item) => item.result));
  return items.filter((item) => !failed.has(item));
}

function entityOf({ prepared }: _Item): string {
  const { kind, id } = JSON.parse(prepared._text);
  return JSON.stringify([kind, id]);
}

/** Those of the wanted items that overtake no other. An item that is not wanted may block its entity. */
function inTurn(caller: _Caller, items: _Item[], wanted: _Item[], blocked: globalThis.Set<string>): _Item[] {
  if (blocked.size === 0 && wanted.length === items.length) return wanted;
  const isWanted = new globalThis.Set(wanted);
  return items.filter((item) => {
    const { result } = item;
    if (!isWanted.has(item)) {
      // It may still take effect, or is to be sent again. With status 202, it has taken effect.
      const isOpen = (result instanceof NotCommitted || result instanceof OutcomeUnknown) && result.status !== 202;
      if (isOpen) blocked.add(entityOf(item));
      return false;
    }
    if (blocked.size === 0 || !blocked.has(entityOf(item))) return true;
    item.result ??= caller.noteFailure(item.command, new _Failure(0, { message: notItsTurn }, false)).error;
    return false;
  });
}

/** Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts. */
async function performPart(
  caller: _Caller,
  attempts: _Attempts,
  items: _Item[],
  head: _Head,
  blocked: globalThis.Set<string>,
): Promise<_Item[]> {
  const mismatch = new _Failure(0, { message: "HTTP status 200, not from a node: the results do not match the batch" });
  for (;;) {
    const request = { ...head, method: "POST", member: "results", body: batchBody(items) };
    const commands = items.map((item) => item.command);
    const answer = await attempts.make<_Results>(request, commands);
    const hasFailed = answer instanceof _Failure;
    if (hasFailed && answer.status === 413 && items.length > 1) return items;
    const results = !hasFailed && answer.results?.length === items.length ? answer.results : [];
    const failureOfAll = hasFailed ? answer : mismatch;
    let temporary: _Failure | undefined;
    let isFinal = true;
    const unsettled = items.filter((item, place) => {
      const own = results[place];
      if (own && (own.status === 200 || own.status === 202)) {
        caller.noteReceipt(item.command);
        const result = item.prepared._result(own.body, own.replayed === true);
        item.result =
          (head.waitMilliseconds > 0 && item.command && unfinishedOf(caller, item.command, own.body, result)) ||
          (!caller.isExact && inexactError(answer, own.body, item.command !== undefined)) ||
          result;
        return false;
      }
      const retryAfter = own?.retryAfter && 1_000 * own.retryAfter;
      const failure = own ? new _Failure(own.status, own.body.error, true, retryAfter) : failureOfAll;
      const { error, mayRepeat } = caller.noteFailure(item.command, failure);
      item.result = error;
      isFinal &&= !failure.isTemporary;
      if (mayRepeat) temporary ??= failure;
      return mayRepeat;
    });
    if (isFinal) attempts.noteFinalAnswer();
    // Only what precedes an item in this part can block it now.
    const inPart = new globalThis.Set<string>();
    items = inTurn(caller, items, unsettled, inPart);
    const goesOn = temporary && items.length > 0 && (await attempts.goOn(temporary));
    for (const entity of [...inPart, ...(goesOn ? [] : items.map(entityOf))]) blocked.add(entity);
    if (!goesOn) return [];
  }
}

const batchBody = (items: _Item[]) => `{"requests":[${items.map((item) => item.prepared._text).join(",")}]}`;
const byteCount = (text: string) => new TextEncoder().encode(text).length;

function takePart(waiting: _Item[], countMax: number, bytesMax: number): _Item[] {
  const part = waiting.splice(-1);
  let size = byteCount(batchBody(part));
  for (let next = waiting.at(-1); next && part.length < countMax; next = waiting.at(-1)) {
    size += 1 + byteCount(next.prepared._text);
    if (size > bytesMax) break;
    part.push(next);
    waiting.pop();
  }
  return part;
}
