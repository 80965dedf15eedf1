// Sends a batch in parts, and repeats the requests that have no final answer.

import { HoldfastError } from "./errors.js";
import type { Prepared } from "./results.js";
import { _Attempts, type _Caller } from "./retries.js";
import { type _Command, _Failure } from "./transport.js";

/** A request of a batch, and its latest result. */
interface _Item {
  prepared: Prepared<unknown>;
  command: _Command | undefined;
  result?: unknown;
}

export async function performBatch(caller: _Caller, requests: Iterable<Prepared<unknown>>): Promise<any[]> {
  const items = [...requests].map((prepared): _Item => {
    if (typeof prepared?._text !== "string")
      throw new TypeError("a batch takes the results of `prepare`; a command without it has been sent by itself");
    const command = prepared._command;
    // Without a key, it is a new command each time.
    return {
      prepared,
      command: command && command.key === undefined ? { ...command, mayHaveHappened: false } : command,
    };
  });
  // The next request is the last.
  const waiting = [...items].reverse();
  for (let bytesMax = caller.bytesMax; waiting.length > 0; ) {
    const part = takePart(waiting, caller.countMax, bytesMax);
    const tooLarge = await performPart(caller, part);
    if (tooLarge.length > 0) {
      bytesMax = byteCount(batchBody(tooLarge)) / 2;
      waiting.push(...[...tooLarge].reverse());
    } else if (part.every((item) => item.result instanceof HoldfastError && item.result.status === 0)) {
      // Each further part would wait for the whole time-out, too.
      break;
    }
  }
  const unsent = new _Failure(0, { message: "not sent, as no node answered earlier requests of the batch" }, false);
  for (const item of waiting) item.result = caller.noteFailure(item.command, unsent).error;
  return items.map((item) => item.result);
}

/** Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts. */
async function performPart(caller: _Caller, items: _Item[]): Promise<_Item[]> {
  for (const attempts = new _Attempts(caller); ; ) {
    const request = { method: "POST", path: "/v1/batch", member: "results", body: batchBody(items) };
    let answer = await attempts.make(
      request,
      items.map((item) => item.command),
    );
    if (answer instanceof _Failure) {
      if (answer.status === 413 && items.length > 1) return items;
    } else if (answer.results?.length !== items.length) {
      answer = new _Failure(0, { message: "HTTP status 200, not from a node: the results do not match the batch" });
    }
    let temporary: _Failure | undefined;
    items = items.filter((item, place) => {
      const own = answer instanceof _Failure ? undefined : answer.results[place];
      if (own?.status === 200) {
        caller.noteReceipt(item.command);
        item.result = item.prepared._result(own.body, own.replayed === true);
        return false;
      }
      const failure = answer instanceof _Failure ? answer : new _Failure(own.status, own.body.error);
      const { error, mayRepeat } = caller.noteFailure(item.command, failure);
      item.result = error;
      if (mayRepeat) temporary ??= failure;
      return mayRepeat;
    });
    if (!temporary || !(await attempts.goOn(temporary))) return [];
  }
}

const batchBody = (items: _Item[]) => `{"requests":[${items.map((item) => item.prepared._text).join(",")}]}`;
const byteCount = (text: string) => new TextEncoder().encode(text).length;

function takePart(waiting: _Item[], countMax: number, bytesMax: number): _Item[] {
  const part = [waiting.pop()!];
  for (let size = byteCount(batchBody(part)); waiting.length > 0 && part.length < countMax; ) {
    size += 1 + byteCount(waiting.at(-1)!.prepared._text);
    if (size > bytesMax) break;
    part.push(waiting.pop()!);
  }
  return part;
}
