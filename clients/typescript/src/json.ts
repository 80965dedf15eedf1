// Writes and reads JSON, which lacks some values of JavaScript and has larger integers.

import { warnOnce } from "./arguments.js";

/** For JSON, in which an object has the form that its `toJSON` gives it. */
export const textOf = (value: unknown) => (value === undefined || typeof value === "object" ? value : `${value}`);

/** Refuses the values whose meaning `JSON.stringify` would change. An infinite member is sent as null: no limit. */
export function encoded(document: unknown): string {
  return JSON.stringify(document, function (this: Record<string, unknown>, name: string, value: unknown) {
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isNoLimit =
      !Array.isArray(this) && ((value === Infinity && name !== "min") || (value === -Infinity && name !== "max"));
    const isLost =
      (type === "Number" && !Number.isFinite(Number(value)) && !isNoLimit) ||
      (value === null && this[name] instanceof Date) ||
      (type === "Map" && (value as { size: number }).size > 0) ||
      ["Set", "Promise"].includes(type);
    if (isLost) throw new RangeError(`JSON has no form for the value of “${name}”, ${this[name]}; nothing was sent`);
    if (["function", "symbol"].includes(typeof value))
      warnOnce(`the member “${name}”`, `is a ${typeof value}, and is not sent`);
    return value;
  });
}
