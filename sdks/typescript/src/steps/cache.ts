// Keeps journals in memory between the runs of their executions. A workflow runs again from its first line after each
// wait, and would otherwise read its whole journal from the server each time.
import { route } from "../api/connection.js";
import type { Wire } from "../api/types.js";
import { deferred, within } from "../core/time.js";
import { decodeEntries } from "../worker/coding.js";
import type { Lease } from "../worker/lease.js";
import { withValueTexts } from "../worker/outbox.js";
import { type Entry, Journal } from "./journal.js";

/**
 * Identifies an execution. It includes the creation time, because an id can be used again after its execution is
 * deleted.
 */
export const keyOf = ({ task }: Lease): string => `${task.execution_id}@${task.created_at}`;

/** Reads and decodes one page of the entries that follow the `seq` `after`. */
export async function readEntries(lease: Lease, after: number): Promise<Entry[]> {
  const call = route("list_steps", { execution_id: lease.task.id, after });
  const page = await lease.repeat((beforeRetry) =>
    lease.host.connection.send({ ...call, beforeRetry }, withValueTexts<Wire["StepPage"]>),
  );
  // An entry with a `floor` is a restart. One after the claim is another worker's, so the page is cut there. The steps
  // behind it need a seed for their idempotency keys that this lease does not have.
  const end = page.items.findIndex(({ seq, floor }) => typeof floor === "number" && seq > lease.task.steps!.length);
  return decodeEntries(lease, end < 0 ? page.items : page.items.slice(0, end));
}

/** Reads entries that are known to follow. */
export async function nextPage(lease: Lease, after: number): Promise<Entry[]> {
  const entries = await readEntries(lease, after);
  if (entries[0]?.seq !== after + 1)
    throw new Error(`cannot read the workflow's steps: the journal has no entry ${after + 1}`);
  return entries;
}

/**
 * A run takes its journal out of the cache, and puts it back at its end. The least recently used one is dropped first.
 */
export class Cache {
  readonly #journals = new Map<string, Journal>();
  /** The executions with a write under way that may end their lease; see `announce`. */
  readonly #parking = new Map<string, Promise<void>>();
  #bytes = 0;

  constructor(private readonly bytesMax: number) {}

  /** Returns the journal as of the claim. */
  async load(lease: Lease): Promise<Journal> {
    const { floor, length } = lease.task.steps!;
    const key = keyOf(lease);
    const items = lease.task.steps!.items ?? [];
    // Only the needed entries of the claim are decoded, because each may be a large value.
    const since = (first: number) =>
      decodeEntries(
        lease,
        items.flatMap((entry) => (entry.seq < first ? [] : { ...entry })),
      );

    const parking = this.#parking.get(key);
    if (parking) await within(1000, parking);

    let journal = new Journal(floor);
    const cached = this.#take(key);
    if (cached && cached.length >= floor && cached.length <= length) {
      const overlaps = items.some(({ seq }) => seq === cached.length);
      const read = await (overlaps ? since(cached.length) : readEntries(lease, cached.length - 1));
      // After a restored backup, the same numbers may stand for other entries.
      if (cached.isContinuedBy(read)) (journal = cached).extend(read);
    }

    const rest = await since(journal.length + 1);
    for (journal.extend(rest); journal.length < length; journal.extend(rest)) {
      journal.extend(await nextPage(lease, journal.length));
    }
    return journal;
  }

  put(lease: Lease, journal: Journal): void {
    const key = keyOf(lease);
    this.#take(key);
    if (journal.length === 0 || journal.bytes > this.bytesMax) return;
    this.#journals.set(key, journal);
    this.#bytes += journal.bytes;
    for (const oldest of this.#journals.keys()) {
      if (this.#bytes <= this.bytesMax) break;
      this.#take(oldest);
    }
  }

  /**
   * Makes the execution's next run wait, for up to a second, until the returned function is called. That run's claim
   * may arrive before the response to the park, when the journal is not back in the cache yet.
   */
  announce(lease: Lease): () => void {
    const key = keyOf(lease);
    const { promise, resolve } = deferred();
    this.#parking.set(key, promise);
    return () => {
      if (this.#parking.get(key) === promise) this.#parking.delete(key);
      resolve();
    };
  }

  #take(key: string): Journal | undefined {
    const journal = this.#journals.get(key);
    this.#journals.delete(key);
    this.#bytes -= journal?.bytes ?? 0;
    return journal;
  }
}
