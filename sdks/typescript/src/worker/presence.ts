// Keeps a worker in the server's worker list, and its tasks and schedules declared. The declarations are repeated, so
// that the server can tell a rollback from an old worker that is about to stop.
import type { Connection } from "../api/connection.js";
import type { Wire } from "../api/types.js";
import { VERSION } from "../api/version.js";
import type { Schedule } from "../client/schedule.js";
import { encodeRequest } from "../codec/calls.js";
import type { Codec } from "../codec/envelope.js";
import { ownerOf } from "../codec/notes.js";
import { isDenied, isOutage, isRefused, messageOf, Refused } from "../core/errors.js";
import { type Logger, warnOfChanges } from "../core/log.js";
import { pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import { ANNOUNCE_RETRY_MS } from "./catalogue.js";

const REGISTER_MS = 10_000;
const DECLARE_MS = 60_000;

export class Presence {
  readonly #leaving = new AbortController();
  /** The owners whose schedules the server has accepted at least once. An owner names a set of schedules. */
  readonly #accepted = new Set<string>();
  readonly #warn: ReturnType<typeof warnOfChanges>;
  #declareAt = 0;
  #isListed = false;
  #hasWarned = false;

  constructor(
    private readonly host: { connection: Connection; logger: Logger; plan: { codec: Codec } },
    /** The worker has one entry in the list for each set of slots. */
    private readonly worker: { namespace?: string; entries: Wire["RegisterWorker"][] },
    private readonly schedules: Map<string, Schedule[]>,
    private readonly declareTasks: (signal: AbortSignal) => Promise<void>,
  ) {
    this.#warn = warnOfChanges(host.logger);
  }

  /** Registers the worker, and declares its tasks and schedules if that is due. Throws only if retrying cannot help. */
  async announce(): Promise<void> {
    const { connection, logger } = this.host;
    const options = { signal: this.#leaving.signal, repeatable: true, overloadMs: ANNOUNCE_RETRY_MS };

    try {
      for (const entry of this.worker.entries) {
        await connection.call("register_worker", { ...entry, version: VERSION }, options);
        this.#isListed = true;
      }
    } catch (error) {
      if (isRefused(error, "unauthorized", "foreign")) throw error;
      // The polls report an outage.
      if (error instanceof Refused && !isOutage(error) && !this.#hasWarned) {
        this.#hasWarned = true;
        logger.warn(
          `Cannot register this worker in the server's worker list, but it still runs tasks: ${error.message}`,
        );
      }
    }

    await this.declareTasks(options.signal);

    if (performance.now() < this.#declareAt) return;
    this.#declareAt = performance.now() + DECLARE_MS;
    for (const [owner, set] of this.schedules) {
      const schedules = set.map(({ name, request }) => ({ name, ...request }));
      try {
        const plain = { owner, namespace: this.worker.namespace, schedules };
        const args = await encodeRequest<typeof plain>(
          this.host.plan.codec,
          ownerOf(connection),
          "declare_schedules",
          JSON.stringify(plain),
        );
        this.#logAnswer(owner, await connection.call("declare_schedules", args, options));
        this.#accepted.add(owner);
      } catch (error) {
        if (options.signal.aborted) return;
        if (isRefused(error, "unauthorized")) throw error;
        // If the server rejects a set that it has never accepted, the definitions are wrong, and the worker fails.
        if (!isOutage(error) && !isDenied(error) && !this.#accepted.has(owner)) throw error;
        if (error instanceof Refused)
          logger.warn(`Cannot declare the schedules of ${owner} yet, and will retry: ${messageOf(error)}`);
        this.#declareAt = 0;
      }
    }
  }

  #logAnswer(owner: string, { outcome, retired, warnings }: Wire["SchedulesDeclared"]): void {
    for (const warning of warnings ?? []) this.#warn(warning, warning);
    const subject = `The schedules of the owner ${JSON.stringify(owner)}`;
    const remedy = "use a different owner for each service.";
    let news = "";
    if (outcome === "superseded") {
      news =
        "are superseded by a newer set, so this worker's schedules are ignored; " +
        "that is normal during a deployment, otherwise";
    } else if (retired.length > 0) {
      news = `no longer include ${retired.join(", ")}, which are retired; if another service declares them,`;
    }
    this.#warn(subject, news && `${subject} ${news} ${remedy}`);
  }

  /** Repeats the announcement until the worker leaves. */
  async stay(): Promise<void> {
    for (;;) {
      await pause(REGISTER_MS, this.#leaving.signal);
      if (this.#leaving.signal.aborted) return;
      await this.announce();
    }
  }

  async leave(): Promise<void> {
    this.#leaving.abort();
    if (!this.#isListed) return;
    const signal = AbortSignal.timeout(1000);
    const leaving = this.worker.entries.map(({ worker_instance_id, namespace }) =>
      this.host.connection.call("mark_worker_dead", { worker_instance_id, namespace, reason: "stopped" }, { signal }),
    );
    // If this fails, the entries expire.
    await Promise.allSettled(leaving);
  }
}
