// Remembers that an older server lacks a feature, so that not every call first tries the feature and fails. The feature
// is tried again after a minute, because the server may have been upgraded.
import { performance } from "../core/timers.js";

const LACK_MS = 60_000;

export class Feature {
  #lacksUntil = 0;

  get isUsable(): boolean {
    return performance.now() >= this.#lacksUntil;
  }

  /** Call it when the server has shown that it lacks the feature. */
  noteLack(): void {
    this.#lacksUntil = performance.now() + LACK_MS;
  }
}
