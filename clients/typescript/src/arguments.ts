// Checks the caller's arguments.
//
// A default applies only where the caller has left something out on purpose. A value that has gone missing is an error.

import { HoldfastError } from "./errors.js";
import type { _Command } from "./results.js";

export function within(name: string, value: number, least: number, most: number): number {
  // A comparison would convert these to numbers, such as 0 for an empty string.
  const isNoNumber = typeof value === "boolean" || (value as unknown) instanceof Date || `${value}`.trim() === "";
  if (isNoNumber || !(value >= least && value <= most)) {
    throw new RangeError(`${name} must be from ${least} to ${most}, not ${value || JSON.stringify(`${value}`)}`);
  }
  return Number(value);
}

/** Throws the error that a node gives for a missing field, so that a caller handles both in one way. */
export function required<_Value>(name: string, value: _Value): _Value {
  if (value !== undefined && value !== null) return value;
  throw new HoldfastError(400, { code: "malformed", message: `${name} is ${value}; nothing was sent` });
}

/** The body of a message without required fields. Any other value is a misplaced option. */
export function optionalBody(body: unknown): unknown {
  if (body === null || isRecord(body)) return body ?? {};
  throw new HoldfastError(400, { code: "malformed", message: `the body is an object, not ${body}; nothing was sent` });
}

/** Whether it has only fields, unlike a Date, a Map or a promise. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return /^\[object (Object|Module)\]$/.test(Object.prototype.toString.call(value));
}

/** Throws for an option that the call would drop. */
export function checkOptions(options: unknown, known: readonly string[]): void {
  // False comes from `isWanted && { … }`.
  if (options === false) return;
  const place = () => (known.length > 0 ? `here, where the call takes ${known.join(", ")}` : "in an argument too many");
  if (!isRecord(options)) {
    const type = Object.prototype.toString.call(options).slice(8, -1);
    throw new TypeError(`a ${type} would have no effect ${place()}; nothing was sent. Pass one object`);
  }
  for (const name in options) {
    if (options[name] === undefined || known.includes(name)) continue;
    const advice = name === "at" ? ". To read an earlier state, use state({ at })" : "";
    throw new TypeError(`“${name}” would have no effect ${place()}; nothing was sent${advice}`);
  }
}

/** JavaScript ignores the arguments after a function's last parameter. */
export function checkSurplus(surplus: unknown[]): void {
  for (const each of surplus) if (each !== undefined) checkOptions(each, []);
}

/** A function with one parameter can be the callback of `map`, which also passes an index and the collection. */
export function withoutIndex(surplus: unknown[]): unknown[] {
  const isCollection = surplus.length === 2 && globalThis.Symbol.iterator in Object(surplus[1]);
  return isCollection || typeof surplus[0] === "number" ? [] : surplus;
}

/** A value without a text of its own must not become an id or key like "undefined", which such calls would share. */
export function requireText(name: string, value: unknown): void {
  if (typeof value === "string") return;
  if (typeof value === "function" || /^(undefined|null|NaN|Invalid Date|\[object .*\])$/.test(`${value}`)) {
    throw new TypeError(`${name} is a text, not ${value}`);
  }
}

export function keyField(command: _Command): Record<string, string> {
  if (command.key === undefined) return {};
  // In HTTP, the white space around a value is no part of it.
  const key = `${command.key}`.trim();
  if (/^$|\p{Cc}/u.test(key)) {
    throw new RangeError(`the key ${JSON.stringify(key)} is empty, or has a control character`);
  }
  return { "Idempotency-Key": key };
}

export function tokenField(token: string | undefined): Record<string, string> {
  const text = `${token || ""}`.trim();
  // The error of `fetch` would show the token.
  if (/[^ -~]/.test(text)) {
    throw new TypeError("the token has a control character, or one that is not ASCII: pass one token, on one line");
  }
  return text ? { Authorization: `Bearer ${text}` } : {};
}

const randomWords = new globalThis.Uint32Array(4);

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
export const randomHex = () =>
  crypto.getRandomValues(randomWords).reduce((text, word) => text + word.toString(16).padStart(8, "0"), "");

export function search(choices: Record<string, string | number | undefined>): string {
  let text = "";
  for (const [name, value] of Object.entries(choices)) {
    // An empty text stands for an absent option. A tag is always sent, because without it all customers are selected.
    if (value === undefined || (`${value}` === "" && name !== "tag")) continue;
    text += `${text ? "&" : "?"}${name}=${encodeURIComponent(value)}`;
  }
  return text;
}
