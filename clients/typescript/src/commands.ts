// Gives a command its idempotency key.

import { requireText } from "./arguments.js";
import { newKey } from "./keys.js";
import { NO_KEY, type SendOptions } from "./options.js";
import type { _Command } from "./results.js";
import { isBrowser } from "./transport.js";

export function newCommand(kind: string, id: string, name: string, options: SendOptions): _Command {
  if (typeof options.ifRevision === "number" && !Number.isFinite(options.ifRevision))
    throw new RangeError(`ifRevision is a revision, not ${options.ifRevision}`);
  const key = options.key ?? newKey();
  requireText("a key", key);
  if (typeof key === "boolean") throw new TypeError(`a key is a string, not ${key}`);
  if (key === NO_KEY && isBrowser) {
    throw new RangeError("a browser may send a request twice, so its commands need keys: leave out NO_KEY");
  }
  return {
    kind,
    id,
    name,
    key: key === NO_KEY ? undefined : key,
    mayHaveHappened: false,
    hasOwnKey: key === options.key,
    isHandedOver: key === options.key,
  };
}
