// Paces the claims and starts of tasks with a time limit, so that handlers which block the event loop do not use up
// each other's time.
//
// A handler may block only after it has awaited something. If its neighbours had started by then, they could no longer
// go back. So the first task of each kind is a *probe*: the others wait until it has finished, or until the event loop
// has stayed free for a moment. If the loop was blocked, the next task of that kind is a probe too.
// That moment is up to 200 ms, or 3 s if the probe is waiting for the server. So if a task blocks long enough for
// others to time out, tasks of its kind start one at a time, until one runs without blocking.
import { type Deferred, deferred, nextTurn, within } from "../core/time.js";
import { clearTimeout, nextTick, performance, setTimeout } from "../core/timers.js";
import type { BlockMonitor } from "./blocks.js";
import type { Lease } from "./lease.js";
import { WAIT_SHARE } from "./start.js";

/** The time without a block that ends the probe of a new kind, and the most for a kind that has blocked. */
const PROBE_MS = 200;
const PROBE_MAX_MS = 3000;

/** The longest time over which the starts of one poll are spread. */
const STAGGER_MAX_MS = 100;

interface Probe {
  lease: Lease;
  hasBlocked: boolean;
  timer?: NodeJS.Timeout;
  end: Deferred<void>;
}

/**
 * Gives each task its own callback of the event loop, so that it checks the clock after the previous handler has run.
 * A run with steps needs a further turn to produce its report. `done` is set if the starts span several turns.
 */
export function stagger(leases: Lease[], takesSteps: (lease: Lease) => boolean) {
  const until = performance.now() + STAGGER_MAX_MS;
  const twoTurns = async () => {
    if (performance.now() < until) await nextTurn().then(nextTurn);
  };

  let done: Promise<void> | undefined;
  const turns = leases.map((lease) => {
    const turn = done?.then(nextTurn) ?? nextTurn();
    if (takesSteps(lease)) done = done?.then(twoTurns) ?? twoTurns();
    return turn;
  });
  return { turns, done };
}

export class Pacer {
  /** The most tasks that a poll may claim. */
  creditsMax = Infinity;
  readonly #probes = new Map<string, Probe>();
  /** The length of each kind's next probe. It is 0 for a kind that needs none. */
  readonly #probeMs = new Map<string, number>();
  #hasBlockedSincePoll = false;
  /** The end of the chain of `nextStart`. */
  #lastStart = Promise.resolve();

  constructor(
    private readonly slots: number,
    private readonly blocks: BlockMonitor,
  ) {}

  /**
   * Does for queued tasks what `stagger` does for those of a poll. It resolves once the handler before has run as far
   * as it can without I/O. A turn of the event loop for each start would split their reports into many requests.
   */
  nextStart(): Promise<void> {
    return (this.#lastStart = this.#lastStart.then(() => new Promise<void>(nextTick)));
  }

  needsProbe({ limitMs, task }: Lease): boolean {
    return limitMs < Infinity && this.#probeMs.get(task.execution_kind) !== 0;
  }

  /** Waits for the probe of the task's kind, or makes the task that probe. A long wait refuses the task's start. */
  async admit(lease: Lease): Promise<void> {
    const { start } = lease;
    const kind = lease.task.execution_kind;
    for (let probe; (probe = this.#probes.get(kind));) {
      if (!(await within(Math.max(0, start.waitMaxMs - start.waitedMs), probe.end.promise))) return start.refuse();
      await nextTurn();
    }
    if (!start.check() || !this.needsProbe(lease)) return;

    const probe = { lease, hasBlocked: false, end: deferred() };
    this.#probes.set(kind, probe);
    this.#endAfter(probe, this.#probeMs.get(kind) ?? Math.min(PROBE_MS, start.waitMaxMs / 2));
  }

  /** Resolves once the tasks of a further poll would not have to wait for a probe. */
  async probesEnded(): Promise<void> {
    // The tasks of the last poll begin their probes in this turn.
    await nextTurn();
    await Promise.all(Array.from(this.#probes.values(), ({ end }) => end.promise));
  }

  /** The handler that has blocked is unknown, so each running kind is suspected whose time limit is at risk. */
  noteBlock(blockMs: number, running: Iterable<Lease>): void {
    this.#hasBlockedSincePoll = true;
    for (const lease of running) {
      const kind = lease.task.execution_kind;
      const probe = this.#probes.get(kind);
      // A probe stands for the handlers of all slots, each of which could block for as long.
      const harmlessMs = (lease.limitMs / 2) * (probe ? 1 / this.slots : WAIT_SHARE);
      if (blockMs <= harmlessMs || !lease.start.hasHappened) continue;

      const probeMs = Math.min(Math.max(blockMs, this.#probeMs.get(kind) ?? 0), PROBE_MAX_MS);
      this.#probeMs.set(kind, probeMs);
      this.creditsMax = 1;
      if (probe) {
        probe.hasBlocked = true;
        this.#endAfter(probe, probeMs);
      }
    }
  }

  /** Doubles the credits after each poll without a block. */
  notePoll(): void {
    if (!this.#hasBlockedSincePoll) this.creditsMax *= 2;
    if (this.creditsMax >= this.slots) this.creditsMax = Infinity;
    this.#hasBlockedSincePoll = false;
  }

  /** Call it before the task leaves its slot, so that a block at the end of its handler counts for its kind. */
  noteRunEnd(lease: Lease): void {
    if (lease.start.isRefused) this.creditsMax = Math.max(lease.start.delivery.startedCount, 1);
    if (lease.limitMs === Infinity) return;

    this.blocks.measure();
    // After a block, the next handler starts only once this report is done.
    if (!this.#probes.get(lease.task.execution_kind)?.hasBlocked) this.endProbe(lease);
  }

  /** Does nothing unless this task is a probe. */
  endProbe(lease: Lease): void {
    const kind = lease.task.execution_kind;
    const probe = this.#probes.get(kind);
    if (probe?.lease !== lease) return;

    if (!probe.hasBlocked && !lease.start.isRefused) this.#probeMs.set(kind, 0);
    clearTimeout(probe.timer);
    this.#probes.delete(kind);
    probe.end.resolve();
  }

  close(): void {
    for (const { lease } of this.#probes.values()) this.endProbe(lease);
  }

  /** Ends a probe once the event loop has been free for `ms`. It replaces the probe's earlier timer. */
  #endAfter(probe: Probe, ms: number): void {
    const timer = setTimeout(() => {
      // If this timer has fired after a block, `noteBlock` replaces it.
      this.blocks.measure();
      if (probe.timer !== timer) return;

      // A workflow that waits for a slow server has not yet shown what its next step does.
      if (probe.lease.openCalls > 0 && probe.lease.ageMs < PROBE_MAX_MS) timer.refresh();
      else this.endProbe(probe.lease);
    }, ms);
    clearTimeout(probe.timer);
    probe.timer = timer;
  }
}
