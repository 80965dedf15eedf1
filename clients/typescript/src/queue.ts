// Bounds the requests that are under way to one node, and so its connections.

import type { _CallOptions } from "./options.js";
import { now, onAbort } from "./timing.js";

// A timer with a longer delay would fire at once.
const delayMillisecondsMax = 2 ** 31 - 1;

// Reservations that hold credit go first, as their holds run out. A call is slow once it has made room for others.
const priorities = ["urgent", "slow", "normal"] as const;
type _Priority = (typeof priorities)[number];

/** A request's place in a queue. */
export class _Place {
  constructor(
    private readonly queue: _Queue,
    private readonly priority: _Priority,
  ) {}

  get isAdmitted(): boolean {
    return this.queue[this.priority].admitted.has(this);
  }

  /** Whether it should be given up if its answer is slow. */
  get isWanted(): boolean {
    const { urgent, normal } = this.queue;
    return this.priority !== "slow" && this.isAdmitted && urgent.waiting.size + normal.waiting.size > 0;
  }

  /** Spares most requests the preparations for a wait. */
  enterIfFree(): boolean {
    const { queue, priority } = this;
    const isFree = priority !== "slow" && queue.count("waiting") === 0 && queue.count("admitted") < queue.size;
    if (isFree) queue[priority].admitted.add(this);
    return isFree;
  }

  /** Waits until it is admitted, the time is up or the signal is aborted. It keeps its position for a further wait. */
  async enter(milliseconds: number, signal: _CallOptions["signal"]): Promise<void> {
    if (signal?.aborted) return;
    let end = () => {};
    const turn = new Promise<void>((resume) => {
      end = resume;
    });
    this.queue[this.priority].waiting.set(this, end);
    this.queue.admit();
    if (this.isAdmitted) return;
    const timer = setTimeout(end, Math.min(Math.max(milliseconds, 0), delayMillisecondsMax));
    const stopListening = onAbort(signal, end);
    await turn;
    clearTimeout(timer);
    stopListening();
    // `fetch` has not put the last request's connection back yet, and would open another.
    await new Promise((resume) => setTimeout(resume, 0));
  }

  /** Can be repeated. */
  leave(): void {
    this.queue[this.priority].waiting.delete(this);
    this.queue[this.priority].admitted.delete(this);
    if (this.queue.count("waiting") > 0) this.queue.admit();
  }
}

const noPlaces = () => ({
  admitted: new globalThis.Set<_Place>(),
  waiting: new globalThis.Map<_Place, () => void>(),
});

/** Slow calls get at most half of the places, so that those to a failed shard leave room for others. */
export class _Queue {
  readonly urgent = noPlaces();
  readonly slow = noPlaces();
  readonly normal = noPlaces();

  constructor(readonly size: number) {}

  count(which: "admitted" | "waiting"): number {
    return this.urgent[which].size + this.slow[which].size + this.normal[which].size;
  }

  admit(): void {
    for (const priority of priorities) {
      const { admitted, waiting } = this[priority];
      const share = priority === "slow" ? Math.max(1, Math.floor(this.size / 2)) : this.size;
      for (const [place, onAdmission] of waiting) {
        if (admitted.size >= share || this.count("admitted") >= this.size) break;
        waiting.delete(place);
        admitted.add(place);
        onAdmission();
      }
    }
  }
}

/** How a client's calls get their final answers. It tells a busy cluster from a failed shard. */
export class _Progress {
  /** An answer is not slow before this time: four times the moving average. */
  slowMilliseconds = 0;
  private anyAnsweredAt = -Infinity;
  private slowAnsweredAt = -Infinity;

  /** Answers to other calls do not bring a slow one's turn nearer. */
  answeredAt(isSlow: boolean): number {
    return isSlow ? this.slowAnsweredAt : this.anyAnsweredAt;
  }

  /** `began` is undefined for a request whose time says nothing about others. */
  noteAnswer(isSlow: boolean, began: number | undefined): void {
    this.anyAnsweredAt = now();
    if (isSlow) this.slowAnsweredAt = now();
    if (began !== undefined) this.slowMilliseconds += (4 * (now() - began) - this.slowMilliseconds) / 16;
  }
}
