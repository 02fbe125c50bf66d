// Makes the names of an agent's steps.
import { fitted } from "../core/codec.js";
import { builtin } from "../core/node.js";

const LABEL_BYTES_MAX = 120;

export const digest = (text: string) =>
  builtin("node:crypto").createHash("sha256").update(text).digest("hex").slice(0, 16);

/** Returns a valid part of a name. A model chooses the ids in a label. */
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
