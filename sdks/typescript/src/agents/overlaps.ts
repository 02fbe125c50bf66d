// Fails a tool that may have changed its context twice.
//
// A tool that returns can store the changes of an unfinished parallel tool with its own. If that tool then fails or is
// interrupted, its changes stay. Its next try is valid only if it leaves those members alone.
import { Permanent } from "../core/errors.js";
import { changesSince, type Snapshot, snapshot } from "./context.js";

/** The members of its context that an unfinished try may have changed. */
export interface Overlap {
  step: string;
  tryId: string;
  members: string[];
}

export function membersChangedSince(before: Snapshot): string[] {
  return changesSince(before, false).map(({ path }) => path[0] ?? "its items");
}

/** Collects the members of a context that change while a try awaits. */
export class ChangedMembers {
  readonly names = new Set<string>();
  #last: Snapshot;

  constructor(private readonly context: unknown) {
    this.#last = snapshot(context);
  }

  collect(): void {
    for (const name of membersChangedSince(this.#last)) this.names.add(name);
  }

  /** Leaves out the changes that have not been collected, because another tool made them. */
  skip(): void {
    this.#last = snapshot(this.context);
  }
}

export function refuseRepeatedChanges(own: Overlap, overlaps: Overlap[]): void {
  const earlier = overlaps.filter(({ step, tryId }) => step === own.step && tryId !== own.tryId);
  const twice = own.members.filter((name) => earlier.some(({ members }) => members.includes(name)));
  if (twice.length === 0) return;

  const fault = `the tool call "${own.step}" may have changed its context twice (${twice.join(", ")})`;
  const cause = "an earlier try ran in parallel with another tool and could not be undone";
  const remedy = "run these tools one at a time, or return the values";
  throw new Permanent(`${fault}: ${cause}; ${remedy}`, { category: "step_refused" });
}
