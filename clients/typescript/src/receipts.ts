// Turns a node's response to a command into a receipt, or into the error for what has not happened.

import { isRecord, within } from "./arguments.js";
import { type HoldfastError, OutcomeUnknown, Undelivered } from "./errors.js";
import { remainingOf } from "./remaining.js";
import type { _Command, _Replied, Receipt } from "./results.js";
import type { _Caller } from "./retries.js";

const transferSeconds = 10;

export function hasTransfers(kind: string, body: unknown): boolean {
  return kind === "ledger" && isRecord(body) && Array.isArray(body.also) && body.also.length > 0;
}

/** A transfer has not happened before its receiver has accepted it, so a call waits for that by default. */
export function waitOf(seconds: number | undefined, isForTransfers: boolean): number | undefined {
  if (seconds !== undefined && seconds !== null) return within("waitSeconds", seconds, 0, Infinity);
  return isForTransfers ? transferSeconds : undefined;
}

/** A copy of the amount and the limits, if the command to a built-in kind has any. */
export function limitsOf(kind: string, body: unknown): object | undefined {
  const { by, min, max } = Object(body);
  return (kind === "counter" || kind === "ledger") && (min ?? max) !== undefined ? { by, min, max } : undefined;
}

export function receiptOf<Reply>({ receipt, ...rest }: _Replied, isReplayed = false, limits?: object): Receipt<Reply> {
  const remaining = limits && remainingOf(limits, rest.reply);
  // Spreading would take several times as long.
  const fields = Object.assign(rest, receipt);
  if (isReplayed) Object.assign(fields, { replayed: true });
  if (remaining !== undefined) Object.assign(fields, { remaining });
  // It is not enumerable, so a receipt still equals a plain object with the same fields.
  return Object.defineProperty(fields, globalThis.Symbol.toPrimitive, { value: primitiveOf }) as Receipt<Reply>;
}

/** Without it, `await counter.increment() > 3` would always be false. */
function primitiveOf(this: Receipt<unknown>, hint: string): unknown {
  if (hint !== "string" && typeof this.reply !== "object") return this.reply;
  if (hint === "number") throw new TypeError("this receipt cannot be compared: use the fields of its `reply`");
  // `==` gives the same hint as `+`, which callers use for log lines.
  return "[object Object]";
}

/** The error for a command whose wait has ended before its transfers, messages or effects took effect. */
export function unfinishedOf(
  caller: _Caller,
  command: _Command,
  { unfinished, undelivered, id = command.id }: _Replied,
  receipt: unknown,
): HoldfastError | undefined {
  if (!unfinished) return undefined;
  const details = { message: `${command.kind} “${id}”: ${unfinished}`, id };
  if (undelivered) return new Undelivered(202, { ...details, code: "undelivered" }, receipt as Receipt<unknown>);
  caller.noteDoubt(command);
  return new OutcomeUnknown(202, { ...details, code: "unfinished" }, command.key ?? "");
}
