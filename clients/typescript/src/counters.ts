// The short forms of the built-in counter's commands.

import { checkNothingIsDropped, isRecord, required, warnOfUnknownOptions } from "./arguments.js";
import type { _PrepareOptions, SendOptions } from "./options.js";
import type { _CommandName } from "./results.js";

export interface _CounterLimits {
  /** A negative amount is refused if the balance would end below this. */
  min?: number | null;
  /** A positive amount is refused if the balance would end above this. */
  max?: number | null;
  /** Seconds until the balance returns to 0. A pending expiry keeps its time. */
  expiresIn?: number | null;
}

/** The limits go into the options if the first argument is the amount, and otherwise into the body. */
export type _AddArguments<_Body, _Options> =
  | [by: number, options?: _Options & _CounterLimits]
  | [body: _Body, options?: _Options];

/**
 * Only a call without arguments adds 1, and an amount that is undefined throws. The type allows one, because programs
 * rely on the optional parameter in their interfaces and mocks.
 */
export type _IncrementArguments<_Body, _Options> = [
  by?: number | _Body | undefined,
  options?: (_Options & _CounterLimits) | undefined,
];

export type _SetArguments<_Body, _Options> = [to: number | _Body, options?: _Options | undefined];

/**
 * The name, body, options and surplus arguments of a command whose first argument is the amount or the whole body.
 *
 * With an amount, an unknown option is an error, because it may be a limit that the caller relies on.
 */
export function counterArguments(
  command: "increment" | "add" | "set",
  given: readonly unknown[],
): [name: _CommandName, body: unknown, options: _PrepareOptions, surplus: unknown[]] {
  const [first, options = {}, ...surplus] = given as [unknown?, SendOptions?];
  let amount = first;
  // A node rejects the other commands without an amount. In a batch, that fails only their own part.
  if (command === "increment") amount = given.length === 0 ? 1 : required("the amount of “increment”", first);
  const field = command === "set" ? "to" : "by";
  const limits = command === "set" ? [] : ["min", "max", "expiresIn"];
  if (typeof amount === "object") {
    // A node ignores the fields that `increment` does not know.
    if (command === "increment" && isRecord(amount)) checkNothingIsDropped(amount, [field]);
    return [command, amount, options as _PrepareOptions, surplus];
  }
  const known = [...limits, "key", "ifRevision", "waitSeconds", "signal"];
  if (!isRecord(options)) warnOfUnknownOptions(options, known);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    throw new TypeError(`“${command}” takes ${known.join(", ")}, but not “${name}”; nothing was sent`);
  }
  const { key, ifRevision, waitSeconds, signal, min, max, expiresIn } = options as SendOptions & _CounterLimits;
  // Only `add` has limits, so `increment` with a limit sends that command.
  const hasLimit = (min ?? max ?? expiresIn ?? null) !== null;
  return [
    command === "increment" && hasLimit ? { called: command, sent: "add" } : command,
    { [field]: amount, min, max, expiresIn },
    { key, ifRevision, waitSeconds, signal } as _PrepareOptions,
    surplus,
  ];
}
