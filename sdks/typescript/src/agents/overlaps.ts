// Keeps a retried tool of an AI agent from changing the shared context twice.
//
// A tool's step stores the changes to the context, and those may include the edits of a parallel tool that is still
// running. Such edits are an *overlap*. If the other tool then fails or is interrupted, its edits stay, so its next try
// first undoes them. If that is impossible, the try fails as soon as it turns out to have repeated one.
import { Permanent, unlessThrown } from "../core/errors.js";
import { dataOf } from "./context.js";
import { ABSENT, type Copy, copyOf, type Edit, editsSince, memberOf, membersOf, put } from "./copies.js";
import { digest } from "./names.js";
import { pack, type Packed, unpack } from "./values.js";

/** An edit as a later run sees it. */
export interface StoredEdit {
  path: string[];
  /** An assignment is safe to repeat. An update may build on the old value. */
  kind: "assignment" | "append" | "update";
  /** The digests of the values. */
  before: string;
  after: string;
  /** The old value, or null if the member is new. None if undoing the edit is not safe. */
  undo?: Packed | null;
}

/** An edit in this process, together with its stored form. */
export interface OwnEdit extends Edit {
  stored: StoredEdit;
}

/** The edits that an unfinished try has left in its context. */
export interface Overlap {
  step: string;
  tryId: string;
  edits: StoredEdit[];
}

/** Each parallel tool stores the edits of all unfinished ones, so they must be small. */
const STORED_LENGTH_MAX = 8192;

const digestOf = (value: unknown) => digest(dataOf(value));

const textOf = (key: unknown) => (typeof key === "string" ? key : dataOf(key));

/**
 * Adds the stored form to edits that were made since `copy`. `isCertain` means that they are known to be this tool's,
 * so that they may be undone. An array's growing length and the creation of empty values are left out.
 */
export function describe(edits: Edit[], copy: Copy, isCertain: boolean): OwnEdit[] {
  if (edits.length === 0) return [];

  // A copy lists each object after the first one that contains it, so one pass finds all paths.
  const paths = new Map<unknown, string[]>();
  for (const [holder, members] of copy) {
    const path = paths.get(holder) ?? [];
    paths.set(holder, path);
    for (const [key, member] of members) {
      if (copy.has(member as object) && !paths.has(member)) paths.set(member, [...path, textOf(key)]);
    }
  }

  const isGrowth = ({ holder, key, before, after }: Edit) =>
    Array.isArray(holder) && key === "length" && (after as number) > (before as number);
  return edits
    .filter((edit) => !isGrowth(edit) && !initialises(edit))
    .map((edit) => ({
      ...edit,
      stored: {
        path: [...paths.get(edit.holder)!, textOf(edit.key)],
        kind: kindOf(edit),
        before: digestOf(edit.before),
        after: digestOf(edit.after),
        undo: isCertain ? undoOf(edit) : undefined,
      },
    }));
}

/** Returns true for a new empty value, as `??=` creates for whichever tool comes first. */
function initialises({ holder, before, after }: Edit): boolean {
  if (Array.isArray(holder) || (before ?? ABSENT) !== ABSENT) return false;
  if (typeof after !== "object" || after === null) return !after;
  return (Array.isArray(after) ? after.length : membersOf(after).size) === 0;
}

/**
 * Guesses from the two values whether an edit is safe to repeat. A string that contains its old value may be an append.
 */
function kindOf({ holder, before, after }: Edit): StoredEdit["kind"] {
  if (Array.isArray(holder) && before === ABSENT) return "append";
  if ([before, after].some((value) => (value ?? ABSENT) === ABSENT || typeof value === "boolean")) return "assignment";
  return typeof before === "string" && typeof after === "string" && !after.includes(before) ? "assignment" : "update";
}

/** Returns what undoing an edit must restore; see `StoredEdit.undo`. */
function undoOf({ holder, key, before, after }: Edit): StoredEdit["undo"] {
  // A parallel tool may hold the new object, and change it later.
  if (!Array.isArray(holder) && typeof after === "object" && after !== null) return undefined;
  if (before === ABSENT) return null;
  // A path keeps only the text of a deleted key.
  if (after === ABSENT && typeof key !== "string") return undefined;
  return unlessThrown(() => pack(before, true));
}

/** Reduces large edits to the members of the context that they may have changed. */
export function bounded(overlap: Overlap): Overlap {
  if (JSON.stringify(overlap.edits).length <= STORED_LENGTH_MAX) return overlap;
  const places = new Map(overlap.edits.map((edit) => [placeOf(edit)[0], placeOf(edit).slice(0, 1)]));
  return {
    ...overlap,
    edits: Array.from(places.values(), (path) => ({ path, kind: "update", before: "", after: "" })),
  };
}

/** Undoes all edits, or none if another tool has changed the result of one. */
export function undo(context: unknown, edits: StoredEdit[]): boolean {
  if (edits.length === 0) return true;

  const before = copyOf(context);
  const isUndone = [...edits].reverse().every((edit) => undoOne(context, edit));
  if (!isUndone) put(editsSince(before), "before");
  return isUndone;
}

/** Undoes one edit. Returns false if that is not safe, or if the member no longer has the value that the edit left. */
function undoOne(context: unknown, { path, kind, after, undo }: StoredEdit): boolean {
  let place = { holder: {}, key: undefined as unknown, value: context };
  for (const text of path) {
    if (typeof place.value !== "object" || place.value === null) return false;
    const members = membersOf(place.value);
    const key = members.has(text) ? text : ([...members.keys()].find((key) => textOf(key) === text) ?? text);
    place = { holder: place.value, key, value: memberOf(members, key) };
  }

  const { holder, key, value } = place;
  // A parallel tool that stored only its own item has left a gap.
  const isGap = kind === "append" && value === ABSENT && Number(key) < (holder as unknown[]).length;
  if (undo === undefined || !(isGap || digestOf(value) === after)) return false;

  if (kind === "append" && Array.isArray(holder)) holder.splice(Number(key), 1);
  else put([{ holder, key, before: undo ? unpack(undo) : ABSENT, after: value }], "before");
  return true;
}

/** Returns the path that an edit affects. For an append that is the array, because the index may differ in a retry. */
const placeOf = ({ path, kind }: StoredEdit) => (kind === "append" ? path.slice(0, -1) : path);

/** Returns true if `edit` may apply one of the `earlier` edits a second time, as `total += price` would. */
function repeats(edit: StoredEdit, earlier: StoredEdit[]): boolean {
  if (edit.kind === "assignment") return false;

  const place = placeOf(edit);
  const related = earlier.filter((one) => placeOf(one).every((key, at) => key === (place[at] ?? key)));
  // The same result from another old value does not depend on that value.
  const isConstant = related.some(({ before, after }) => after === edit.after && before !== edit.before);
  return related.length > 0 && !isConstant;
}

/** Throws if a try may have repeated one of the edits that earlier tries have left and that could not be undone. */
export function refuseRepeatedEdits(own: Overlap, earlier: StoredEdit[]): void {
  const twice = new Set(own.edits.filter((edit) => repeats(edit, earlier)).map(({ path }) => path[0]));
  if (twice.size === 0) return;

  const fault = `the tool call "${own.step}" may have changed its context twice (${[...twice].join(", ")})`;
  throw refusal(fault, "an earlier try ran in parallel with another tool and could not be undone");
}

/**
 * Throws if a retry has undone a member and not set it again. A parallel tool may have set the same value, which leaves
 * no trace, and that tool's change would now be lost.
 */
export function refuseLostEdits(step: string, undone: OwnEdit[], edits: OwnEdit[]): void {
  const isSet = ({ path }: StoredEdit) => edits.some(({ stored }) => stored.path.every((key, at) => key === path[at]));
  const lost = undone.find(({ holder, stored }) => !Array.isArray(holder) && !isSet(stored));
  if (!lost) return;

  const fault = `the tool call "${step}" may have undone a parallel tool's change (${lost.stored.path[0]})`;
  throw refusal(fault, "only its earlier try set that value, and the other tool may have set it too");
}

function refusal(fault: string, cause: string): Permanent {
  const remedy = "change the context after the tool's last await, or run these tools one at a time";
  return new Permanent(`${fault}: ${cause}; ${remedy}`, { category: "step_refused" });
}
