// Writes and reads JSON, which lacks some values of JavaScript and has larger integers.

import { randomHex } from "./arguments.js";
import { HoldfastError } from "./errors.js";

/** For JSON, in which an object has the form that its `toJSON` gives it. */
export const textOf = (value: unknown) => (value === undefined || typeof value === "object" ? value : `${value}`);

/** Whether null means the same. Not so for a built-in limit with the wrong sign, and every hold runs out. */
function isNoLimit(name: string, value: unknown): boolean {
  if (value === Infinity) return name !== "min" && name !== "releaseIn";
  return value === -Infinity && !["max", "expiresIn", "releaseIn"].includes(name);
}

/** Refuses the values whose meaning `JSON.stringify` would change. An infinite member is sent as null: no limit. */
export function encoded(document: unknown): string {
  // A large integer passes through `JSON` as a text, after a random mark that no real text has.
  let mark = "";
  const text = JSON.stringify(document, function (this: Record<string, unknown>, name: string, value: unknown) {
    if (typeof value === "string" || value === undefined || Number.isSafeInteger(value)) return value;
    if (typeof value === "bigint") {
      mark ||= randomHex();
      return `${mark}${value}`;
    }
    // Beyond 2^63, a node has a floating-point number too.
    if (Number.isInteger(value) && Math.abs(Number(value)) <= 2 ** 63) {
      throw new RangeError(`“${name}” is beyond 2^53, and so may be rounded: pass a bigint; nothing was sent`);
    }
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isLost =
      ["function", "symbol"].includes(typeof value) ||
      (type === "Number" && !Number.isFinite(Number(value)) && (Array.isArray(this) || !isNoLimit(name, value))) ||
      (value === null && this[name] instanceof Date) ||
      (type === "Map" && (value as { size: number }).size > 0) ||
      ["BigInt", "Set", "Promise"].includes(type);
    if (isLost)
      throw new RangeError(
        `JSON has no form for the value of “${name}”, ${globalThis.String(this[name])}; nothing was sent`,
      );
    return value;
  });
  return mark ? text.replace(new globalThis.RegExp(`"${mark}(-?\\d+)"`, "g"), "$1") : text;
}

/** The values of named parameters. Here null cannot stand for an infinite number, as nothing is less than null. */
export function encodedParams(params: Record<string, unknown> | undefined): string | undefined {
  const values = Object.entries(params ?? {}).map(([name, value]) => {
    if (value === Infinity || value === -Infinity) {
      throw new RangeError(`JSON has no form for the value of “${name}”, ${value}; nothing was sent`);
    }
    return [name, value instanceof Uint8Array ? btoa(globalThis.String.fromCharCode(...value)) : value];
  });
  return values.length > 0 ? encoded(Object.fromEntries(values)) : undefined;
}

/** The documents that may have a bigint. */
const largeDocuments = new globalThis.WeakSet<object>();

/** An integer that JavaScript cannot tell from its neighbours becomes a bigint. */
export function decoded<Result>(text: string): Result {
  // Looking at each value is slow, and 2^53 has 16 digits, of which the first is 9.
  if (!/[:,[]\s*-?(9|\d\d)\d{15}/.test(text)) return JSON.parse(text);
  const document = decodedExactly<Result>(text);
  largeDocuments.add(document as object);
  return document;
}

/** The error for a part of a decoded document that has a bigint, which only a client with `exactIntegers` expects. */
export function inexactError(document: object, part: unknown, isCommand: boolean): HoldfastError | undefined {
  const find = (value: unknown): unknown =>
    typeof value === "bigint"
      ? value
      : Object.values(typeof value === "object" ? (value ?? {}) : {})
          .map(find)
          .find(Boolean);
  const large = largeDocuments.has(document) && find(part);
  if (!large) return undefined;
  const subject = isCommand ? "the command took effect, but its reply" : "the response";
  const message = `${subject} has the integer ${large}, which JavaScript would round: set exactIntegers`;
  return new HoldfastError(200, { code: "inexact-integer", message });
}

/** In Node.js 20, `JSON.parse` does not show a number's digits. So they pass through it as in `encoded`. */
function decodedExactly<Result>(text: string): Result {
  const mark = randomHex();
  const textOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;
  const isLarge = (token: string) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
  const marked = text.replace(textOrNumber, (token) => (isLarge(token) ? `"${mark}${token}"` : token));
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(mark) ? globalThis.BigInt(value.slice(mark.length)) : value,
  );
}
