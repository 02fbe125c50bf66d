// Polls for one set of slots: decides when a poll is due, and retries it through outages.
//
// Each set has two loops. The first long-polls. The second runs only while a large worker has a backlog, so that one
// response is in transit while the other is processed.
//
// Polls pause while a task starts that may have crashed earlier workers, so that a crash does not take new tasks with
// it.
import { UNKNOWN_OUTCOMES } from "../api/connection.js";
import { checkVersion } from "../api/version.js";
import { advisedMs, isOutage, isRefused, messageOf, OutcomeUnknown } from "../core/errors.js";
import type { Logger } from "../core/log.js";
import { backoffMs, nextTurn, pause, within } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { BlockMonitor } from "./blocks.js";
import { ANNOUNCE_RETRY_MS } from "./catalogue.js";
import { ADVICE_MAX_MS, type Assignment, type Host } from "./lease.js";
import type { Outbox, Outgoing } from "./outbox.js";
import { newPollId, POLL_WAIT_MS, repeatedPollId } from "./polls.js";
import { type Ask, CREDITS_MAX, NO_ASK, type Slots } from "./slots.js";
import type { Suspects } from "./suspects.js";

/** The time between two checks while polling is held back. */
const HELD_PAUSE_MS = 20;

/**
 * The longest time for which a poll waits to share a request with an actor's report. Other free slots are idle
 * meanwhile.
 */
const JOIN_MS = 10;

const REACHABLE = "The server is reachable again.";

const keepsTrying = (error: unknown) => `${messageOf(error)} The worker keeps trying.`;

/** The lanes and capabilities that a poll tells the server. */
export interface Offer {
  worker_instance_id: string;
  lanes: string[];
  capabilities: string[];
}

/** What a poller needs of its worker. */
export interface PollHost {
  readonly plan: { name: string; leaseMs: number; handlers: { size: number } };
  readonly outbox: Outbox;
  readonly logger: Logger;
  readonly blocks: BlockMonitor;
  readonly stopping: AbortSignal;
  readonly suspects: Suspects;
  /** Returns the signal that ends the polls which are open now. */
  hangUp(): AbortSignal;
  /** Returns true while too many outcomes wait for the server. */
  holdsTooMany(): boolean;
  offer(): Offer;
  /** Starts the tasks of a response. `mayBeStale` means that it took a third of the lease. `Delivery` has the rest. */
  begin(tasks: Assignment[], mayBeStale: boolean, unreadMs: number, transitMs: number): void;
}

interface Polled {
  tasks: Assignment[];
  ask: Ask;
  sentAt: number;
  /** The `max_wait_ms` that was sent. */
  waitMs: number;
  /** See `Delivery.unreadMs`. */
  unreadMs: number;
}

/** The tasks of one poll. `hasBacklog` means that the server probably has more. */
interface Begun {
  tasks: Assignment[];
  hasBacklog: boolean;
}

/** Returns true if a failed poll may still have claimed tasks. */
const mayHaveClaimed = (error: unknown) => error instanceof OutcomeUnknown || isRefused(error, ...UNKNOWN_OUTCOMES);

/** Returns true if a worker should try again. During an outage, a proxy may answer with any page. */
const isTemporary = (error: unknown, failures: number) =>
  isOutage(error) || (isRefused(error, "foreign") && failures > 0);

const retryPauseMs = (error: unknown, failures: number) =>
  Math.max(backoffMs(failures, 2000), Math.min(advisedMs(error), ADVICE_MAX_MS));

/**
 * Resolves once the server has shown that it is not too old for this worker. It waits through an outage as a poll does,
 * and calls `onOutage` when it meets one.
 */
export async function awaitServer(
  { connection, logger }: Pick<Host, "connection" | "logger">,
  stopping: AbortSignal,
  onOutage: () => void,
): Promise<void> {
  for (let failures = 0; ; failures++) {
    try {
      await checkVersion(connection, { signal: stopping, overloadMs: ANNOUNCE_RETRY_MS });
      if (failures > 0) logger.info(REACHABLE);
      return;
    } catch (error) {
      if (stopping.aborted || !isTemporary(error, failures)) throw error;
      if (failures === 0) logger.warn(keepsTrying(error));
      onOutage();
      await pause(retryPauseMs(error, failures), stopping);
    }
  }
}

export class Poller {
  constructor(
    private readonly host: PollHost,
    private readonly slots: Slots,
  ) {}

  /** Sends one poll after another. If `waits` is false, this is the second loop, which runs only with a backlog. */
  async run(waits: boolean): Promise<void> {
    const { host, slots } = this;
    const { stopping, plan } = host;
    // True while more tasks seem to be ready. A busy poll does not wait for work.
    let isBusy = false;
    // The free places that the next poll needs.
    let roomMin = 1;
    // Additional credits, to get past suspects that will be given back.
    let extra = 0;

    // A poll without handlers would claim what it cannot run. It may still get a handler.
    while (waits && host.offer().lanes.length === 0 && !stopping.aborted)
      await pause(plan.handlers.size > 0 ? 1000 : 100, stopping);

    while (!stopping.aborted) {
      if (!waits && !isBusy) {
        isBusy = await slots.backlog().then(() => true);
        continue;
      }
      if (slots.pacer.creditsMax < Infinity) await slots.pacer.probesEnded();
      if (stopping.aborted) return;
      if (!slots.hasRoom(roomMin, isBusy)) {
        await slots.freed();
        continue;
      }
      if (host.holdsTooMany() || host.suspects.isPaused) {
        await pause(HELD_PAUSE_MS, stopping);
        continue;
      }

      const answer: Begun | undefined = await host.suspects.track(this.#claimAndBegin(waits, isBusy, extra));
      if (!answer) return;
      const { tasks, hasBacklog } = answer;
      const rest = host.suspects.restAfterPoll(tasks);
      if (rest) await rest;
      extra = host.suspects.extraCredits(tasks);

      isBusy = hasBacklog && (waits || slots.keepsSecondPoll);
      roomMin = 1;
      if (tasks.length === 0) continue;
      // With a backlog, a poll waits until half of the queue is free.
      if (isBusy || tasks.length > 1) roomMin = Math.min(Math.max(slots.prefetch >> 1, 1), CREDITS_MAX);
      if (isBusy) continue;
      // An actor's next message becomes ready only when this one is reported, so a poll in the same request gets it.
      if (tasks.some(({ actor }) => actor?.has_next)) isBusy = await within(JOIN_MS, slots.freed());
      // Short handlers end within this turn, and the next poll then counts their slots.
      else await nextTurn();
    }
  }

  async #claimAndBegin(waits: boolean, isBusy: boolean, extra: number): Promise<Begun | undefined> {
    const { host, slots } = this;
    const answer = await this.#claim(waits, isBusy, extra);
    if (!answer) return undefined;

    const { tasks, ask, sentAt, waitMs, unreadMs } = answer;
    const hasBacklog = slots.release(ask, tasks.length);
    const tookMs = performance.now() - sentAt;
    const transitMs = Math.max(tookMs - waitMs, 0);
    if (tasks.length > 0) host.begin(tasks, tookMs > host.plan.leaseMs / 3, unreadMs, transitMs);
    return { tasks, hasBacklog };
  }

  /** Repeats one poll until it is answered. Returns none once the worker stops. */
  async #claim(waits: boolean, isBusy: boolean, extra: number): Promise<Polled | undefined> {
    const { host, slots } = this;
    const { stopping, outbox, logger } = host;
    let ask = slots.ask(NO_ASK, isBusy);
    let id = newPollId();
    let failures = 0;
    let waitMs = 0;
    let hasWarned = false;
    let blockedBeforeMs = 0;
    // The time of the first try that may have claimed tasks, although it got no response.
    let lostAt = Infinity;

    const body = () => {
      blockedBeforeMs = host.blocks.measure();
      // A repeat keeps an earned prefetch, because fewer credits would not recover all tasks of a lost answer.
      if (failures === 0 || ask.prefetch === 0) ask = slots.ask(ask, isBusy, failures > 0);
      poll.prefetch = ask.prefetch;
      waitMs = isBusy || host.suspects.isIsolating ? 0 : POLL_WAIT_MS;
      return JSON.stringify({
        credits: Math.min(ask.credits + extra, CREDITS_MAX),
        lease_ttl_ms: host.plan.leaseMs,
        max_wait_ms: waitMs,
        payload_json: false,
        request_id: id,
        ...host.offer(),
      });
    };
    const poll: Outgoing = { operation: "poll_tasks", id: host.plan.name, isSingle: true, body };

    for (; !stopping.aborted; failures++) {
      const sentAt = performance.now();
      // Beside a suspect, a poll is retried only to recover what it may have claimed.
      if (lostAt === Infinity && host.suspects.isPaused) return { tasks: [], ask, sentAt, waitMs, unreadMs: 0 };

      const signal = host.hangUp();
      try {
        // A busy poll does not wait, so it may share a request with the reports that have freed its slots.
        const { tasks } = (await (isBusy && failures === 0
          ? outbox.add(poll)
          : outbox.alone(poll, { waitMs: POLL_WAIT_MS, signal }))) as { tasks: Assignment[] };
        if (hasWarned) logger.info(REACHABLE);
        const unreadMs = Math.max(host.blocks.measure() - blockedBeforeMs, sentAt - lostAt);
        return { tasks, ask, sentAt, waitMs, unreadMs };
      } catch (error) {
        if (stopping.aborted) break;
        if (signal.aborted) {
          lostAt = Math.min(lostAt, sentAt);
          id = repeatedPollId(id);
          continue;
        }

        if (!isTemporary(error, failures)) throw error;
        if (mayHaveClaimed(error)) lostAt = Math.min(lostAt, sentAt);
        if (waits && !hasWarned) logger.warn(keepsTrying(error));
        hasWarned = waits;
        await pause(retryPauseMs(error, failures), stopping);
        id = repeatedPollId(id);
      }
    }
    return undefined;
  }
}
