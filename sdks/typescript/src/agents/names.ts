// Makes the step names of an AI agent's calls from *labels*, such as a tool's name and the id of its call. A model
// chooses those ids, so they may be too long or may repeat, whereas a step name must be short and unique.
import { fitted } from "../core/codec.js";
import { builtin } from "../core/node.js";

const LABEL_BYTES_MAX = 120;

export const digest = (text: string) =>
  builtin("node:crypto").createHash("sha256").update(text).digest("hex").slice(0, 16);

/**
 * Returns a label that is valid in a step name. `#` is reserved for numbering. A label that had to be changed gets a
 * suffix of 17 bytes with its digest, so that it stays unique.
 */
export function labelOf(given: string): string {
  const clean = fitted(given, LABEL_BYTES_MAX - 17).replaceAll("#", "_");
  return clean === given ? given : `${clean}~${digest(given)}`;
}

export const numbered = (label: string, count: number) => (count === 1 ? label : `${label}#${count}`);

/** Numbers the labels that repeat. */
export class Names {
  readonly #counts = new Map<string, number>();

  /** Returns the name that `take` would. */
  next(label: string): string {
    return numbered(labelOf(label), (this.#counts.get(label) ?? 0) + 1);
  }

  take(label: string): string {
    const name = this.next(label);
    this.#counts.set(label, (this.#counts.get(label) ?? 0) + 1);
    return name;
  }
}
