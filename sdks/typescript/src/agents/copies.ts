// Copies the data of the context that an AI agent's tools share, so that a failed tool's changes can be reverted. They
// are reverted in place, because the application and other tools hold the same objects.
//
// A *holder* is an object in the context, and its *members* are its fields, items or entries.
import { toBase64 } from "../core/codec.js";
import { fieldsOf, setField, type Snapshot, snapshot } from "./context.js";

/** The members of each object in a context. */
export type Copy = Map<object, Map<unknown, unknown>>;

/** One member that has changed. */
export interface Edit {
  holder: object;
  key: unknown;
  before: unknown;
  after: unknown;
}

/** The value of a member that does not exist, as opposed to one that is `undefined`. */
export const ABSENT = Symbol("absent");

/** Returns the members of an object. A `Date`, a `URL` and a byte array each count as having a single member. */
export function membersOf(holder: object): Map<unknown, unknown> {
  if (holder instanceof Map || holder instanceof Set) return new Map(holder.entries());
  if (holder instanceof Date) return new Map([["time", holder.getTime()]]);
  if (holder instanceof URL) return new Map([["href", holder.href]]);
  if (holder instanceof Uint8Array) return new Map([["bytes", toBase64(holder)]]);
  return fieldsOf(holder);
}

function write(holder: object, key: unknown, value: unknown): void {
  if ((holder instanceof Map || holder instanceof Set) && value === ABSENT) holder.delete(key);
  else if (holder instanceof Map) holder.set(key, value);
  else if (holder instanceof Set) holder.add(key);
  else if (holder instanceof Date) holder.setTime(value as number);
  else if (holder instanceof Uint8Array) holder.set(Buffer.from(value as string, "base64"));
  else if (holder instanceof URL) holder.href = value as string;
  else if (value === ABSENT) Reflect.deleteProperty(holder, key as string);
  else setField(holder, key as string, value);
}

export const memberOf = (members: Map<unknown, unknown>, key: unknown) =>
  members.has(key) ? members.get(key) : ABSENT;

/** Copies the objects whose changes a tool's step stores. */
export function copyOf(...values: unknown[]): Copy {
  const copy: Copy = new Map();
  const seen = new Set<object>();
  const add = ({ value, members, content }: Snapshot): void => {
    if (!members && !content) return;
    const own = membersOf(value as object);
    copy.set(value as object, own);
    if (members) members.forEach(add);
    else for (const member of own.values()) add(snapshot(member, seen));
  };
  for (const value of values) add(snapshot(value, seen));
  return copy;
}

export function editsSince(copy: Copy): Edit[] {
  return [...copy].flatMap(([holder, old]) => {
    const now = membersOf(holder);
    return [...new Set([...old.keys(), ...now.keys()])]
      .map((key) => ({ holder, key, before: memberOf(old, key), after: memberOf(now, key) }))
      .filter(({ before, after }) => !Object.is(before, after));
  });
}

/** Sets each edited member to its value before or after the edit, which reverts or repeats the edits. */
export function put(edits: Edit[], time: "before" | "after"): void {
  for (const edit of edits) write(edit.holder, edit.key, edit[time]);
}

/** The edits between a copy and the creation of this object. */
export class Patch {
  readonly edits: Edit[];
  /** A copy of the objects that the edits have put into the context. */
  readonly #added: Copy;

  constructor(copy: Copy) {
    this.edits = editsSince(copy);
    this.#added = copyOf(...this.edits.map(({ after }) => after));
  }

  /** True if nothing has changed the edited members or the added objects since, so that reverting the edits is safe. */
  get isIntact(): boolean {
    const now = new Map([...new Set(this.edits.map(({ holder }) => holder))].map((one) => [one, membersOf(one)]));
    const isKept = ({ holder, key, after }: Edit) => Object.is(memberOf(now.get(holder)!, key), after);
    return this.edits.every(isKept) && editsSince(this.#added).length === 0;
  }
}
