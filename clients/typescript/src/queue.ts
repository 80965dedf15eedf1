// Bounds the calls that are under way, and so the connections.

import type { _CallOptions } from "./options.js";
import { onAbort } from "./transport.js";

// A timer with a longer delay would fire at once.
const delayMillisecondsMax = 2 ** 31 - 1;

/** Admits calls in their order. */
export class _Queue {
  private admitted = 0;
  private readonly waiting = new globalThis.Set<() => void>();

  constructor(readonly size: number) {}

  /** False if the time is up or the signal is aborted first. Otherwise the call must `leave` at its end. */
  async enter(milliseconds: number, signal: _CallOptions["signal"]): Promise<boolean> {
    if (signal?.aborted) return false;
    if (this.admitted < this.size) {
      this.admitted++;
      return true;
    }
    return new Promise((resume) => {
      const end = (isAdmitted: boolean) => {
        clearTimeout(timer);
        stopListening();
        this.waiting.delete(admit);
        resume(isAdmitted);
      };
      const admit = () => end(true);
      const timer = setTimeout(() => end(false), Math.min(Math.max(milliseconds, 0), delayMillisecondsMax));
      const stopListening = onAbort(signal, () => end(false));
      this.waiting.add(admit);
    });
  }

  leave(): void {
    const [admit] = this.waiting;
    if (admit) admit();
    else this.admitted--;
  }
}
