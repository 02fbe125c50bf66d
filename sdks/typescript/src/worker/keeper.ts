// Starts the *keeper*, a thread that renews all leases, so that a handler that blocks the event loop keeps its lease.
// `keeper-thread.ts` is its code. The thread lacks the application's TLS and DNS setup, so the worker renews over its
// own connection where the thread fails.
//
// While the event loop is blocked, leases are renewed for up to `blockedMax`, and unstarted tasks are given back within
// 3 s. The worker then claims fewer at a time. After 5 s of blocking, the running tasks are logged.
import type { Worker as Thread } from "node:worker_threads";
import { LeaseholdError, messageOf, Refused } from "../core/errors.js";
import { stderr } from "../core/log.js";
import { builtin } from "../core/node.js";
import { clearInterval, setInterval } from "../core/timers.js";
import { SOURCE } from "./keeper-thread.js";
import { type Host, type Lease, LOST_CODES } from "./lease.js";
import { LINGER_MAX_MS } from "./writer.js";

/** A message from the thread: a lease that was rejected or has lapsed, a warning, or a request for help. */
type Note = { key: number; refusal?: Parameters<Lease["learn"]>[0]; cause?: string } | { warning: string } | Unrenewed;

/** Leases that the thread has failed to renew. `at` is on its own clock. */
interface Unrenewed {
  open: number[];
  at: number;
  cause: string;
}

export class Keeper {
  /** The leases by their *key*, a number that identifies each in the messages to and from the thread. */
  readonly #leases = new Map<number, Lease>();
  readonly #keys = new Map<Lease, number>();
  /** The keys of the leases that the worker is renewing itself, because the thread has failed to. */
  readonly #renewing = new Set<number>();
  readonly #loggedCauses = new Set<string>();
  #count = 0;
  /** The keys of finished leases that the thread has not been told of yet. */
  #dropped: number[] = [];
  #thread?: Thread;
  #ticker?: NodeJS.Timeout;

  constructor(
    private readonly host: Host,
    private readonly settings: { leaseMs: number; blockedMaxMs: number; graceMs: number; exitsWhenFrozen: boolean },
  ) {}

  /** Resolves once the thread runs. */
  async start(): Promise<void> {
    if (this.settings.exitsWhenFrozen && process.pid === 1) {
      const remedy = "start the container with an init process, as with docker run --init";
      throw new LeaseholdError(
        `exitWhenFrozen cannot work, because this worker runs as PID 1, which cannot kill itself; ${remedy}.`,
      );
    }
    this.#ticker = setInterval(() => this.#tick(), Math.min(1000, this.settings.blockedMaxMs / 4));
    await builtin("node:events").once(this.#spawn(), "online");
  }

  /** Takes all leases of one poll, in their order. The message reaches the thread even if the event loop blocks. */
  add(leases: Lease[]): void {
    const add = leases.length > 0 ? [columnsOf(this.#count + 1, leases)] : [];
    for (const lease of leases) {
      this.#leases.set(++this.#count, lease);
      this.#keys.set(lease, this.#count);
    }
    this.#thread?.postMessage({ add, drop: this.#dropped.splice(0) });
  }

  /** Tells a thread that has leases that the event loop is free. */
  heartbeat(): void {
    if (this.#leases.size + this.#dropped.length > 0) this.add([]);
  }

  /** Gives the thread a copy of a report, as an item of a batch. It sends the copy only if the event loop blocks. */
  backUp(lease: Lease, report: string): void {
    const { delivery, index } = lease.start;
    if (!delivery.reports.write(index, report)) this.#thread?.postMessage({ finished: this.#keys.get(lease), report });
  }

  /** Stops renewing a lease. The thread learns of that with the next message. */
  drop(lease: Lease): void {
    const key = this.#keys.get(lease)!;
    this.#keys.delete(lease);
    this.#leases.delete(key);
    this.#dropped.push(key);
  }

  async stop(): Promise<void> {
    clearInterval(this.#ticker);
    await this.#thread?.removeAllListeners("exit").terminate();
  }

  /** Shows the thread that the event loop runs, and replaces the thread if it has died. */
  #tick(): void {
    if (!this.#thread) this.#spawn();
    this.add([]);
  }

  /** Renews a lease over the worker's own connection. */
  async #renew(key: number, { at, cause }: Unrenewed): Promise<void> {
    const lease = this.#leases.get(key);
    if (!lease?.mayRenew || this.#renewing.has(key)) return;
    this.#renewing.add(key);
    try {
      await lease.tryRenew();
    } catch (error) {
      // The thread sends the lease again, and its lapse is logged.
      if (error instanceof Refused && this.#leases.has(key)) lease.learn(error);
      return;
    } finally {
      this.#renewing.delete(key);
    }
    this.#thread?.postMessage({ helped: { key, at } });
    if (this.#loggedCauses.has(cause)) return;
    this.#loggedCauses.add(cause);
    const effect = "The event loop renews leases instead, so a handler that blocks it may lose its lease";
    this.host.logger.warn(`The thread that renews leases cannot reach the server (${cause}). ${effect}.`);
  }

  /** Handles a lease that has expired without a confirmed renewal. */
  #lapse(lease: Lease, cause: string): void {
    lease.lapse(cause);
    // Its result will not count, so the task must be free to run again even if this handler never returns.
    if (lease.mayHaveStoppedEarly) this.#thread?.postMessage({ abandoned: this.#keys.get(lease) });
  }

  #spawn(): Thread {
    const { connection, logger } = this.host;
    const { urls, headers, ca, proxy } = connection.settings;
    const authorities = [ca, ca ?? defaultAuthorities(urls)];
    const workerData = {
      urls,
      headers,
      authorities,
      proxy,
      ...this.settings,
      lostCodes: LOST_CODES,
      lingerMaxMs: LINGER_MAX_MS,
      logsToStderr: logger === stderr,
    };

    // Without the application's flags and variables, the thread runs none of its loaders.
    const thread = new (builtin("node:worker_threads").Worker)(SOURCE, {
      eval: true,
      workerData,
      execArgv: [],
      env: {},
    });

    thread.on("message", (note: Note) => {
      if ("warning" in note) return logger.warn(note.warning);
      if ("open" in note) return note.open.forEach((key) => void this.#renew(key, note));
      const lease = this.#leases.get(note.key);
      if (note.refusal) lease?.learn(note.refusal);
      else if (lease) this.#lapse(lease, note.cause!);
    });
    thread.on("error", (error) => logger.error(`The thread that renews leases has failed: ${messageOf(error)}`));
    thread.on("exit", () => (this.#thread = undefined));

    // A replacement thread takes over the leases that are already held.
    thread.postMessage({ add: [...this.#leases].map(([key, lease]) => columnsOf(key, [lease])), drop: [] });
    return (this.#thread = thread);
  }
}

/** Returns the CAs that this thread trusts, where Node can list them. `--use-system-ca` may hold for one thread only. */
function defaultAuthorities(urls: string[]): string[] | undefined {
  if (!urls.some((url) => url.startsWith("https:"))) return undefined;
  return (builtin("node:tls") as { getCACertificates?(): string[] }).getCACertificates?.();
}

/** Describes leases of one poll for the thread. Columns are far cheaper to copy than an array for each lease. */
function columnsOf(firstKey: number, leases: Lease[]) {
  const { delivery, index: firstIndex } = leases[0]!.start;
  const hasLimits = leases.some(({ limitMs }) => limitMs < Infinity);
  return {
    // Both threads share this clock, and fake timers leave it alone.
    uptime: process.uptime(),
    firstKey,
    firstIndex,
    states: delivery.states,
    ids: leases.map(({ task }) => task.id).join("\n"),
    handles: leases.map(({ task }) => task.handle).join("\n"),
    kinds: leases.map(({ task }) => task.execution_kind),
    hasQuota: leases.map(({ task }) => !!task.terms.quota_policy_id),
    limits: hasLimits
      ? {
          reports: delivery.reports,
          holdsMs: delivery.holdsMs,
          limitMs: leases.map(({ limitMs }) => limitMs),
          leftMs: leases.map(({ limitMs, ageMs }) => limitMs - ageMs - delivery.unreadMs),
          holdInMs: leases.map((lease) => lease.hold && lease.hold.beginsAt - lease.now()),
        }
      : undefined,
  };
}
