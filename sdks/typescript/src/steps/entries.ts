// Defines the journal entries that a run writes, and builds those that several kinds of steps need.
import type { Wire } from "../api/types.js";
import { type Encoded, fitted } from "../core/codec.js";
import type { Lease } from "../worker/lease.js";

export const VALUE_BYTES_MAX = 8 << 20;
const FORGET_NAMES_MAX = 256;

/** An entry that is to be written. */
export type NewEntry = Omit<Wire["NewEntry"], "value" | "value_base64"> & {
  value?: Encoded;
  /** The delay of its child, which the write turns into a time of the server's clock. */
  delayMs?: number;
};

/** Returns true for an `error` without a backoff, which means that the step is not retried. */
export const isFinalError = ({ kind, sleep_ms }: NewEntry): boolean => kind === "error" && sleep_ms === undefined;

/** Returns the final error of a step whose entry cannot be stored. */
export function refusalEntry(lease: Lease, name: string, reason: string): NewEntry {
  lease.log.warn(`Step ${JSON.stringify(name)} failed, because it cannot be stored: ${reason}`);
  return { kind: "error", name, reason: fitted(reason, 4096), category: "step_refused" };
}

/** Returns the entries that make these steps run again. */
export function forgetEntries(steps: Iterable<string>): NewEntry[] {
  const names = [...steps].sort();
  const entries: NewEntry[] = [];
  while (names.length > 0) entries.push({ kind: "forget", names: names.splice(0, FORGET_NAMES_MAX) });
  return entries;
}
