// Keeps calls with the same key in order in an edge runtime, where requests cannot share promises (see core/edge.ts).
//
// The requests share only plain data: a queue of tickets for each key. A request polls its position and refreshes its
// ticket on its own timers. The runtime drops the timers of a cancelled request, so that request's ticket expires.
import { isOutage } from "../core/errors.js";
import { isEdge } from "../core/node.js";
import { pause } from "../core/time.js";
import { clearInterval, performance, setInterval } from "../core/timers.js";
import { unsent } from "./batch.js";

/** The time between two refreshes of a ticket, and the shortest time between two sweeps. */
const REFRESH_MS = 250;

/**
 * A ticket expires after this many sweeps without a refresh. Age is counted in sweeps and not in time, so that a
 * blocked event loop does not expire live tickets.
 */
const AGE_MAX = 5;

/** The polling interval for each ticket ahead. The back of a long queue polls rarely, which saves CPU time. */
const POLL_MS = 2;

/** A place in the queue of one key. */
interface Ticket {
  /** The number of sweeps since the last refresh. */
  age: number;
  /** Set if an earlier call has failed in an outage. As in a `Line`, later calls must not overtake it. */
  error?: Error;
}

/** The tickets of all requests that share a client. */
export class TicketQueues {
  readonly #queues = new Map<string, Ticket[]>();
  #sweptAt = -Infinity;

  add(key: string): Ticket {
    const ticket = { age: 0 };
    this.#queues.set(key, [...(this.#queues.get(key) ?? []), ticket]);
    return ticket;
  }

  /** Resolves when no ticket is ahead of this one. */
  async waitForTurn(key: string, ticket: Ticket): Promise<void> {
    while (!ticket.error) {
      this.#sweep();
      const ahead = this.#queues.get(key)?.indexOf(ticket) ?? 0;
      if (ahead <= 0) return;
      await pause(Math.min(ahead * POLL_MS, REFRESH_MS));
    }
    throw ticket.error;
  }

  /** Fails the calls that are queued for this key, so that they do not overtake a call that has just failed. */
  failWaiting(key: string, error: Error): void {
    for (const ticket of this.#queues.get(key) ?? []) ticket.error ??= error;
  }

  remove(key: string, ticket: Ticket): void {
    this.#retain(key, (other) => other !== ticket);
  }

  /**
   * Ages all tickets, and drops the expired ones. It covers all keys, because the key of a cancelled request may never
   * be used again.
   */
  #sweep(): void {
    const now = performance.now();
    if (now - this.#sweptAt < REFRESH_MS) return;

    this.#sweptAt = now;
    for (const key of this.#queues.keys()) this.#retain(key, (ticket) => ++ticket.age <= AGE_MAX);
  }

  #retain(key: string, keep: (ticket: Ticket) => boolean): void {
    const kept = this.#queues.get(key)?.filter(keep);
    if (kept?.length) this.#queues.set(key, kept);
    else this.#queues.delete(key);
  }
}

interface HeldTicket {
  /** Resolves when the ticket is the first in its queue. */
  turn: Promise<void>;
  openCalls: number;
  release(): void;
}

/** The tickets of calls that start together. These calls share one ticket per key, so they can still form a batch. */
export class TicketHolder {
  readonly #held = new Map<string, HeldTicket>();

  constructor(private readonly queues: TicketQueues) {}

  /** Starts `send` once the key's earlier holders have finished. Outside edge runtimes there is only one holder. */
  inOrder<T>(key: string | undefined, send: () => Promise<T>): Promise<T> {
    return isEdge && key !== undefined ? this.#withTicket(key, send) : send();
  }

  async #withTicket<T>(key: string, send: () => Promise<T>): Promise<T> {
    const held = this.#held.get(key) ?? this.#acquire(key);
    held.openCalls++;
    try {
      await held.turn;
      return await send().catch((error: unknown) => {
        if (isOutage(error)) this.queues.failWaiting(key, unsent(error));
        throw error;
      });
    } finally {
      if (--held.openCalls === 0) held.release();
    }
  }

  #acquire(key: string): HeldTicket {
    const ticket = this.queues.add(key);
    const refresh = setInterval(() => (ticket.age = 0), REFRESH_MS);
    const release = () => {
      clearInterval(refresh);
      this.queues.remove(key, ticket);
      this.#held.delete(key);
    };

    const held = { turn: this.queues.waitForTurn(key, ticket), openCalls: 0, release };
    this.#held.set(key, held);
    return held;
  }
}
