// Gives polls their ids, and tracks what the server's version supports.
//
// If the response to a poll is lost, the worker repeats the poll with the same id, and gets the tasks that it claimed.
import type { Connection } from "../api/connection.js";
import { pause } from "../core/time.js";

/** The time for which a poll waits for work. A shutdown waits for open polls, so it is short. */
export const POLL_WAIT_MS = 2000;

/** The time between two checks of the server's version. */
const VERSION_PAUSE_MS = 60_000;

/**
 * An id is a UUID made of the word `poll` (706f6c6c), 64 random bits and a final 1. A repeat ends in 0 instead. The
 * server searches for earlier claims only for such an id.
 */
export class PollIds {
  /** True if the server is known to fill the credits beyond a poll's free slots only with tasks that may wait. */
  takesPrefetch = false;
  #isOlder = false;
  #isWatching = false;

  constructor(
    private readonly connection: Connection,
    private readonly stopping: AbortSignal,
  ) {}

  /** Returns the id of a new poll, or `undefined` for a server before 0.4.0, which would look every id up. */
  first(): string | undefined {
    if (!this.#isWatching) void this.#watchVersion();
    this.#isWatching = true;
    if (this.#isOlder) return undefined;

    // Node keeps random bytes ready for UUIDs, but not for `randomBytes`. Only the middle of a UUID has fixed bits.
    const uuid = crypto.randomUUID();
    const random = uuid.slice(0, 8) + uuid.slice(-8);
    return `706f6c6c${random.replace(/.{4}/g, "-$&")}00000001`;
  }

  /** Returns the id with which a poll is sent again. */
  repeat(id: string | undefined): string | undefined {
    return this.#isOlder ? undefined : id?.replace(/1$/, "0");
  }

  /** Follows the server through upgrades and rollbacks. */
  async #watchVersion(): Promise<void> {
    const { connection, stopping: signal } = this;
    while (!signal.aborted) {
      try {
        const { major, minor } = (await connection.call("capabilities", {}, { signal })).identity.version;
        this.#isOlder = major === 0 && minor < 4;
        this.takesPrefetch = !this.#isOlder;
      } catch {
        // The polls report an outage or a wrong address.
      }
      await pause(VERSION_PAUSE_MS, signal);
    }
  }
}
