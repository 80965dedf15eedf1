// The clock, pauses and abort signals.

import type { _CallOptions } from "./options.js";

export const now = () => performance.now();

/** Ends early if a signal is aborted. */
export function pause(milliseconds: number, signal?: _CallOptions["signal"]): Promise<void> {
  return new Promise((resume) => {
    const end = () => {
      clearTimeout(timer);
      stopListening();
      resume();
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : milliseconds);
    const stopListening = onAbort(signal, end);
  });
}

// Node.js warns of more than ten listeners, so the calls that share a signal share one.
const abortActions = new globalThis.WeakMap<object, globalThis.Set<() => void>>();

/** Returns a function that stops listening. */
export function onAbort(signal: _CallOptions["signal"], action: () => void): () => void {
  if (!signal) return () => {};
  const actions = abortActions.get(signal) ?? new globalThis.Set();
  if (!abortActions.has(signal)) {
    abortActions.set(signal, actions);
    signal.addEventListener("abort", () => {
      for (const each of actions) each();
    });
  }
  actions.add(action);
  return () => actions.delete(action);
}
