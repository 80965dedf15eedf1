// The short forms of the built-in kinds' commands, which take an amount in place of the body.

import { checkOptions, isRecord, required } from "./arguments.js";
import type { _PrepareOptions, SendOptions } from "./options.js";
import type { _CommandName } from "./results.js";

export interface _Limits {
  /** A negative amount is refused if the balance would end below this. */
  min?: number | null;
  /** A positive amount is refused if the balance would end above this. */
  max?: number | null;
  /** Starts a window of so many seconds, at whose end the balance returns to 0. A running window keeps its end. */
  expiresIn?: number | null;
  /** In place of `expiresIn`: the window ends with the current period of the UTC calendar. */
  per?: "minute" | "hour" | "day" | "month" | null;
}

/** The limits go into the options if the first argument is the amount, and otherwise into the body. */
export type _AddArguments<_Body, _Options> =
  | [by: number, options?: _Options & _Limits]
  | [body: _Body, options?: _Options];

/**
 * Only a call without arguments adds 1, and an amount that is undefined throws. The type allows one, because programs
 * rely on the optional parameter in their interfaces and mocks.
 */
export type _IncrementArguments<_Body, _Options> = [
  by?: number | _Body | undefined,
  options?: (_Options & _Limits) | undefined,
];

export type _SetArguments<_Body, _Options> = [to: number | _Body, options?: _Options | undefined];

/** The name, body, options and surplus arguments of a command whose first argument is the amount or the whole body. */
export function amountArguments(
  kind: "counter" | "ledger",
  command: "increment" | "add" | "set",
  given: readonly unknown[],
): [name: _CommandName, body: unknown, options: _PrepareOptions, surplus: unknown[]] {
  let [body, options = {}, ...surplus] = given as [unknown?, SendOptions?];
  // A node rejects the other commands without an amount. In a batch, that fails only their own part.
  if (command === "increment") body = given.length === 0 ? 1 : required("the amount of “increment”", body);
  if (typeof body !== "object") {
    const fields = command === "set" ? [] : ["min", "max", "expiresIn", "per", ...(kind === "ledger" ? ["note"] : [])];
    checkOptions(options, [...fields, "key", "ifRevision", "waitSeconds", "signal"]);
    const { key, ifRevision, waitSeconds, signal, ...limits } = options;
    [body, options] = [
      { [command === "set" ? "to" : "by"]: body, ...limits },
      { key, ifRevision, waitSeconds, signal },
    ];
  }
  // A token or a node of the previous release may tell `increment` from `add`.
  const isPlain =
    isRecord(body) && Object.entries(body).every(([name, value]) => name === "by" || (value ?? null) === null);
  const isAdd = command === "increment" && !(kind === "counter" && isPlain);
  return [isAdd ? { called: command, sent: "add" } : command, body, options as _PrepareOptions, surplus];
}
