// Checks the caller's arguments.

import type { _Command } from "./results.js";

export function within(name: string, value: number, least: number, most: number): number {
  if (!(value >= least && value <= most)) {
    throw new RangeError(`${name} must be from ${least} to ${most}, not ${value}`);
  }
  return Number(value);
}

const warnedSubjects = new globalThis.Set<string>();

export function warnOnce(subject: string, rest: string): void {
  if (!warnedSubjects.has(subject)) console.warn(`holdfast: ${subject} ${rest}`);
  warnedSubjects.add(subject);
}

/**
 * Without a type checker, a misspelt option is dropped. It is no error, as callers may pass objects with other members.
 */
export function checkOptions(options: object, known: readonly string[]): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    warnOnce(`the option “${name}”`, `has no effect; this call takes ${known.join(", ")}`);
  }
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
export const newKey = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

export function search(choices: Record<string, string | number | undefined>): string {
  // An empty text stands for an absent option. A tag is always sent, because without it all customers are selected.
  const given = Object.entries(choices).flatMap(([name, value]) =>
    value === undefined || (value === "" && name !== "tag") ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return given.length > 0 ? `?${given.join("&")}` : "";
}
