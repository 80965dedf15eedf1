// Generates idempotency keys, in the form `auto~SECONDS-RANDOM`.

import { randomHex } from "./arguments.js";
import type { _Command } from "./results.js";

/** A shard remembers a key that begins with this mark for only ten minutes. */
export const keyMark = "auto~";
export const keySeconds = 600;
const generatedKey = /^\s*auto~(\d+)/;
export const keyExpired =
  "this generated key is more than ten minutes old, and the shard does not know it. The command was not sent again, " +
  "because its first attempt may have taken effect. Look at the entity's history. For retries after that long, " +
  "choose the key yourself";

export const newKey = () => `${keyMark}${Math.floor(Date.now() / 1_000)}-${randomHex().slice(0, 20)}`;

/** The same generated keys give the same result in any order. It is as old as the oldest of them. */
export function combinedKey(keys: string[]): string {
  const big = globalThis.BigInt;
  const parts = keys.map((key) => key.slice(keyMark.length).split("-"));
  const seconds = parts.length > 0 ? Math.min(...parts.map(([each]) => Number(each))) : 0;
  return `${keyMark}${seconds}-${parts.reduce((sum, [, each]) => sum + big(`0x${each}`), big(0)).toString(16)}`;
}

/** Whether the command may have been sent before, under a generated key that the shard no longer has to know. */
export function mayBeForgotten(command: _Command): boolean {
  if (!(command.isHandedOver || command.mayHaveHappened)) return false;
  const seconds = generatedKey.exec(`${command.key}`)?.[1];
  const began = (command.isHandedOver ? undefined : command.sentAt) ?? Number(seconds);
  return seconds !== undefined && Date.now() / 1_000 - began > keySeconds;
}
