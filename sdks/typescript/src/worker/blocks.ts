// Measures for how long handlers have blocked the event loop, from the gaps between the ticks of a timer. A block uses
// up the timeouts of other tasks, so the worker uses this to decide which tasks to give back and how many to claim.
import { clearInterval, performance, setInterval } from "../core/timers.js";

const HEARTBEAT_MS = 100;

/** A longer gap between two heartbeats counts as a block. */
export const BLOCK_MS = 250;

export class BlockMonitor {
  #totalMs = 0;
  #lastAt = Infinity;
  #timer?: NodeJS.Timeout;

  constructor(private readonly onBlock: (ms: number) => void) {}

  start(onHeartbeat: () => void): void {
    this.#lastAt = performance.now();
    this.#timer = setInterval(() => {
      this.measure();
      this.#lastAt = performance.now();
      onHeartbeat();
    }, HEARTBEAT_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#lastAt = Infinity;
  }

  /** Returns the total length of all blocks. It also reports a block that has only just ended, before any timer can. */
  measure(): number {
    const gapMs = performance.now() - this.#lastAt;
    if (gapMs > BLOCK_MS) {
      this.#lastAt += gapMs;
      this.#totalMs += gapMs;
      this.onBlock(gapMs);
    }
    return this.#totalMs;
  }
}
