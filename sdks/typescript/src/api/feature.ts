// Remembers that a server lacks a feature. The next try comes after a minute, because it may have been upgraded.
import { performance } from "../core/timers.js";

const LACK_MS = 60_000;

export class Feature {
  #lacksUntil = 0;

  get isUsable(): boolean {
    return performance.now() >= this.#lacksUntil;
  }

  noteLack(): void {
    this.#lacksUntil = performance.now() + LACK_MS;
  }
}
