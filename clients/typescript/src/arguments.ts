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

/** The body of a message without required fields. A node would ignore any other value, such as a time or a key. */
export function optionalBody(body: unknown): unknown {
  if (body === null || isRecord(body)) return body ?? {};
  throw new HoldfastError(400, { code: "malformed", message: `the body is an object, not ${body}; nothing was sent` });
}

const warnedSubjects = new globalThis.Set<string>();

export function warnOnce(subject: string, rest: string): void {
  if (!warnedSubjects.has(subject)) console.warn(`holdfast: ${subject} ${rest}`);
  warnedSubjects.add(subject);
}

/** Without such an option, a call would count beyond a limit, or read the state of another time. */
export function isLimitOrTime(name: string): boolean {
  const names = /^(min|max|minimum|maximum|limit|ttl|expiresin|releasein|at|since|until|after|revision|ifrevision)$/;
  return names.test(name.replace(/[-_]/g, "").toLowerCase());
}

/** Whether it has only fields, unlike a Date, a Map or a promise. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return /^\[object (Object|Module)\]$/.test(Object.prototype.toString.call(value));
}

/**
 * Throws if the call would drop a limit or a time, because it neither knows that field nor sends it in one of `bodies`.
 */
export function checkNothingIsDropped(fields: object, known: readonly string[], bodies: unknown[] = []): void {
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined || value === null || known.includes(name) || !isLimitOrTime(name)) continue;
    if (bodies.some((body) => isRecord(body) && body[name] === value)) continue;
    const advice = name === "at" ? ". To read an earlier state, use state({ at })" : "";
    throw new TypeError(`“${name}” would have no effect ${whatIsTaken(known)}; nothing was sent${advice}`);
  }
}

function whatIsTaken(known: readonly string[]): string {
  return known.length > 0 ? `here, where the call takes ${known.join(", ")}` : "in an argument too many";
}

/** Other unknown options only cause a warning, as callers may pass objects with fields of their own. */
export function warnOfUnknownOptions(options: unknown, known: readonly string[]): void {
  // False comes from `isWanted && { … }`.
  if (options === false) return;
  if (!isRecord(options)) {
    const type = Object.prototype.toString.call(options).slice(8, -1);
    throw new TypeError(`a ${type} would have no effect ${whatIsTaken(known)}; nothing was sent. Pass one object`);
  }
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    warnOnce(`the option “${name}”`, `has no effect ${whatIsTaken(known)}`);
  }
}

export function checkOptions(options: object, known: readonly string[], bodies: unknown[] = []): void {
  if (isRecord(options)) checkNothingIsDropped(options, known, bodies);
  warnOfUnknownOptions(options, known);
}

/** JavaScript ignores the arguments after a function's last parameter. */
export function checkSurplus(surplus: unknown[]): void {
  for (const each of surplus) {
    if (isRecord(each) && each.key !== undefined) {
      throw new TypeError("the key is in an argument too many; nothing was sent. Pass all options in one object");
    }
    if (each !== undefined) checkOptions(each as object, []);
  }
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

/** `crypto.randomUUID` is missing in pages over plain HTTP. */
export const randomHex = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

export function search(choices: Record<string, string | number | undefined>): string {
  // An empty text stands for an absent option. A tag is always sent, because without it all customers are selected.
  const given = Object.entries(choices).flatMap(([name, value]) =>
    value === undefined || (`${value}` === "" && name !== "tag") ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return given.length > 0 ? `?${given.join("&")}` : "";
}
