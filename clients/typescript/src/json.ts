// Writes and reads JSON, which lacks some values of JavaScript and has larger integers.

import { warnOnce } from "./arguments.js";

/** For JSON, in which an object has the form that its `toJSON` gives it. */
export const textOf = (value: unknown) => (value === undefined || typeof value === "object" ? value : `${value}`);

/** Whether null means the same. Not so for a built-in limit with the wrong sign, and every hold runs out. */
function isNoLimit(name: string, value: unknown): boolean {
  if (value === Infinity) return name !== "min" && name !== "releaseIn";
  return value === -Infinity && !["max", "expiresIn", "releaseIn"].includes(name);
}

/** Refuses the values whose meaning `JSON.stringify` would change. An infinite member is sent as null: no limit. */
export function encoded(document: unknown): string {
  return JSON.stringify(document, function (this: Record<string, unknown>, name: string, value: unknown) {
    if (typeof value === "bigint" && Number.isSafeInteger(Number(value))) return Number(value);
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isLost =
      (type === "Number" && !Number.isFinite(Number(value)) && (Array.isArray(this) || !isNoLimit(name, value))) ||
      (value === null && this[name] instanceof Date) ||
      (type === "Map" && (value as { size: number }).size > 0) ||
      ["BigInt", "Set", "Promise"].includes(type);
    if (isLost) throw new RangeError(`JSON has no form for the value of “${name}”, ${this[name]}; nothing was sent`);
    if (["function", "symbol"].includes(typeof value)) {
      warnOnce(`the member “${name}”`, `is a ${typeof value}, and is not sent`);
    }
    return value;
  });
}

/** Beyond 2^63, a node has a floating-point number too. */
export function mayBeRounded(value: unknown): boolean {
  return Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(Number(value)) <= 2 ** 63;
}

/** Warns of integers that JavaScript cannot tell from their neighbours. */
export function decoded<Result>(text: string): Result {
  // Looking at each value is slow, and 2^53 has 16 digits.
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  return JSON.parse(text, (name, value) => {
    if (mayBeRounded(value)) warnOnce("JavaScript rounds integers beyond 2^53,", `and “${name}” is about ${value}`);
    return value;
  });
}
