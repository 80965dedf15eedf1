// Keeps sending the settlements that have no response yet.

import { NotCommitted, OutcomeUnknown } from "./errors.js";
import { now, pause } from "./timing.js";

const unsettledMax = 1_000;
// The time for one settlement before the next has its turn, and the pause between two rounds.
const turnMilliseconds = 1_000;

/** Its timer does not keep a process alive, and neither does a round for longer than one settlement's turn. */
export class _Resender {
  /** By their descriptions. Each takes the time for its attempts, and removes itself once it has ended. */
  readonly steps = new globalThis.Map<string, (milliseconds: number) => Promise<unknown>>();
  private isRunning = false;

  requireRoom(): void {
    if (this.steps.size < unsettledMax) return;
    const message = `${this.steps.size} earlier settlements have no response yet, so the work was not started`;
    throw new NotCommitted(0, { code: "unavailable", message });
  }

  add(description: string, step: (milliseconds: number) => Promise<unknown>): void {
    this.steps.set(description, step);
    if (!this.isRunning) void this.run();
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.steps.size > 0) {
      await this.idle(turnMilliseconds);
      for (const step of this.steps.values()) {
        await step(turnMilliseconds).catch(() => {});
        await this.idle(0);
      }
    }
    this.isRunning = false;
  }

  /** Node.js may exit during this pause. */
  private idle(milliseconds: number): Promise<void> {
    return new Promise((resume) => (setTimeout(resume, milliseconds) as { unref?(): void }).unref?.());
  }

  /** Tries for so long, and then throws an error that names the rest. */
  async finish(milliseconds: number): Promise<void> {
    const deadline = now() + milliseconds;
    while (this.steps.size > 0 && now() < deadline) {
      for (const step of this.steps.values()) {
        if (now() < deadline) await step(Math.min(turnMilliseconds, deadline - now())).catch(() => {});
      }
      if (this.steps.size > 0) await pause(Math.min(turnMilliseconds / 4, deadline - now()));
    }
    if (this.steps.size === 0) return;
    const rest = [...this.steps.keys()].join("; ");
    const message = `these settlements have no response, and may be lost when the process ends: ${rest}`;
    throw new OutcomeUnknown(0, { code: "outcome-unknown", message }, "");
  }
}
