// Places the creates whose keys the SDK generates. A store reads and writes neighbours far more cheaply.
import { type Connection, jsonOf } from "../api/connection.js";
import { hasFault } from "../core/errors.js";
import { performance } from "../core/timers.js";

/** The consecutive creates that share a partition. */
const RUN = 16;

/** The time for which the server's partitions are used. In a cluster they move. */
const FRESH_MS = 10_000;

const LOOKUP_MS = 2000;

/** The prefix lets the server delete the key once it lapses. The time keeps new keys together in an index. */
export function generatedKey(): string {
  const random = crypto.randomUUID();
  return `~lh${Date.now().toString(16)}${random.slice(0, 8)}${random.slice(24)}`;
}

/** Returns true if the store lacks the partition of a create. No earlier try can have reached it. */
export const isMisplaced = (error: unknown): boolean => hasFault(error, "unknown_partition", "partition_id");

export interface Placed {
  /** True until it has had its turn. Any server then finds a repeat where the first try went. */
  isFree: boolean;
  partition?: number;
}

export class Placement {
  #partitions: number[] = [];
  #partition?: number;
  #count = 0;
  #freshUntil = 0;
  #learning?: Promise<void>;

  constructor(private readonly connection: Connection) {}

  async place(creates: Placed[]): Promise<void> {
    const free = creates.filter(({ isFree }) => isFree);
    if (free.length === 0) return;
    // A process that submits little sends no further request.
    if (this.#count + free.length >= RUN && performance.now() >= this.#freshUntil) this.#learning ??= this.#learn();
    await this.#learning;
    for (const create of free) {
      if (this.#count++ % RUN === 0)
        this.#partition = this.#partitions[Math.floor(Math.random() * this.#partitions.length)];
      create.isFree = false;
      create.partition = this.#partition;
    }
  }

  /** Takes back a partition that the store lacks. */
  withdraw(create: Placed): void {
    create.partition = this.#partition = undefined;
    this.#partitions = [];
    this.#freshUntil = 0;
  }

  async #learn(): Promise<void> {
    const call = { method: "GET", path: "/v1/placement", isOptional: true, signal: AbortSignal.timeout(LOOKUP_MS) };
    // An older server lacks the route, and the create itself reports an outage.
    const answer = await this.connection.send(call, jsonOf<{ partitions?: number[] }>).catch(() => undefined);
    this.#partitions = answer?.partitions ?? [];
    this.#count = 0;
    this.#freshUntil = performance.now() + FRESH_MS;
    this.#learning = undefined;
  }
}
