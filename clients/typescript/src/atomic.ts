// Sends prepared commands or queries as one atomic request, which is retried like a single command.

import { checkOptions, keyField, search, within } from "./arguments.js";
import { requireRemembered } from "./batches.js";
import { newCommand } from "./commands.js";
import { Refused, Undelivered } from "./errors.js";
import { decoded, encoded } from "./json.js";
import { combinedKey, mayBeForgotten } from "./keys.js";
import type { SendOptions } from "./options.js";
import { unfinishedOf, waitOf } from "./receipts.js";
import type { _Replied, Prepared } from "./results.js";
import type { _Caller } from "./retries.js";

export const atomicCountMax = 100;

export type _AtomicOptions = Omit<SendOptions, "ifRevision">;
/** The empty tuple makes the compiler keep the type of each element. */
export type _AtomicRequests = readonly Prepared<unknown>[] | [];
export type _AtomicResults<_Requests> = {
  -readonly [_Index in keyof _Requests]: _Requests[_Index] extends Prepared<infer Result> ? Result : never;
};

export async function performAtomic<Result>(
  caller: _Caller,
  prepared: Iterable<Prepared<Result>>,
  options: SendOptions,
): Promise<Result[]> {
  const requests = [...prepared];
  within("the number of atomic requests", requests.length, 1, atomicCountMax);
  if (requests.some((each) => typeof each?._text !== "string")) {
    throw new TypeError("atomic() takes the results of `prepare`; a command without it has been sent by itself");
  }
  if (requests.some((each) => each._command?.hasOwnKey)) {
    throw new RangeError("one key covers a whole atomic request: pass it to atomic(), and not to a command");
  }
  if (options.ifRevision !== undefined) throw new TypeError("pass ifRevision to a command, and not to atomic()");
  checkOptions(options, ["key", "waitSeconds", "signal"]);
  const parts = requests.map((each) => decoded<{ kind: string; id: string; command?: string }>(each._text));
  // The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
  const { kind, id } = parts.reduce((lowest, part) => (part.id < lowest.id ? part : lowest));
  const other = parts.find((part) => part.kind !== kind);
  if (other) throw new RangeError(`an atomic request is for one kind, not for ${kind} and ${other.kind}`);
  const changed = parts.filter((part) => part.command).map((part) => part.id);
  let command = changed.length > 0 ? newCommand(kind, id, "atomic", options) : undefined;
  if (command && !command.hasOwnKey) {
    // The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
    const commands = requests.flatMap((each) => each._command ?? []);
    // With a command that was never sent, the request is a new one.
    const isHandedOver = commands.every((each) => each.isHandedOver);
    command = { ...command, key: combinedKey(requests.flatMap((each) => each.key ?? [])), isHandedOver };
    for (const each of commands) each.isHandedOver = true;
  }
  const wait = waitOf(
    options.waitSeconds,
    requests.some((each) => each._hasTransfers),
  );
  const request = {
    method: "POST",
    path: `/v1/atomic${search({ wait })}`,
    member: "results",
    body: encoded({ kind, commands: parts.map((part) => Object.assign(part, { kind: undefined, key: undefined })) }),
    fields: command && keyField(command),
    waitMilliseconds: 1_000 * (wait ?? 0),
    isQuick: !wait,
    signal: options.signal,
  };
  if (command && mayBeForgotten(command)) await requireRemembered(caller, command, changed, options.signal);
  try {
    const document = await caller.perform<{ results: _Replied[]; replayed?: boolean }>(request, command);
    const { results: answers, replayed = false } = document;
    const results = requests.map((each, place) => each._result(answers[place] as _Replied, replayed));
    const errors = answers.flatMap(
      (each, place) => (wait && command && unfinishedOf(caller, command, each, results[place])) || [],
    );
    // An error is final only if nothing is pending.
    if (errors.length > 0) throw errors.find((each) => !(each instanceof Undelivered)) ?? errors[0];
    return results;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    // `isRefused` needs the name of the command that was refused.
    const name = parts[error.details.index ?? 0]?.command;
    throw new Refused(error.status, error.details, kind, name, error.retryAfterSeconds);
  }
}
