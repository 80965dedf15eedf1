// The short forms of the built-in counter's commands.

import type { SendOptions } from "./options.js";

interface _CounterLimits {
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
 * The body and the options of a command whose first argument is either the amount or the whole body.
 *
 * With an amount, an unknown option is an error, because it may be a limit that the caller relies on.
 */
export function counterArguments<_Options extends SendOptions>(
  command: "increment" | "add" | "set",
  amount: unknown,
  options: _Options,
): [body: unknown, options: _Options] {
  if (typeof amount === "object") return [amount, options];
  if (typeof options !== "object") throw new TypeError(`the options of “${command}” are an object, not ${options}`);
  const { key, ifRevision, waitSeconds, signal } = options;
  const limits = command === "add" ? ["min", "max", "expiresIn"] : [];
  const known = [...limits, "key", "ifRevision", "waitSeconds", "signal"];
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    const advice = command === "increment" ? ". For a limit, use “add”" : "";
    throw new TypeError(`“${command}” takes ${known.join(", ")}, but not “${name}”; nothing was sent${advice}`);
  }
  const { min, max, expiresIn } = options as _CounterLimits;
  const body = command === "set" ? { to: amount } : { by: amount, min, max, expiresIn };
  return [body, { key, ifRevision, waitSeconds, signal } as _Options];
}
