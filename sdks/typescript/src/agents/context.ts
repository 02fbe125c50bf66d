// Finds the changes that a tool makes to its context, so that a later run can make them without the tool.
import { messageOf } from "../core/errors.js";
import { isPlain, pack, type Packed, typed, unpack } from "./values.js";

/** A member's new value. Without one it was deleted, and `lost` says why it cannot be stored. */
export interface Change {
  path: string[];
  value?: Packed;
  lost?: string;
}

/** The state of a value. An object that is no data has neither `members` nor `content`, and counts by its identity. */
export interface Snapshot {
  value: unknown;
  members?: Map<string, Snapshot>;
  content?: string;
}

/** A client or a pool changes its fields all the time, and another process must not get them. */
const SIGNS_OF_A_CLIENT = ["on", "addEventListener", "then", "close", "destroy", "end"];

const fieldsOf = (object: object) =>
  Object.entries(Object.getOwnPropertyDescriptors(object)).filter(([, field]) => "value" in field);

function isData(object: object): boolean {
  if (isPlain(object)) return true;
  if (ArrayBuffer.isView(object) || SIGNS_OF_A_CLIENT.some((name) => name in object)) return false;
  return fieldsOf(object).every(([, { value }]) => typeof value !== "function");
}

function contentOf(value: object): string | undefined {
  try {
    return JSON.stringify(pack(value, true));
  } catch {
    // A map of clients is no data either.
    return undefined;
  }
}

export function snapshot(value: unknown, seen = new Set<object>()): Snapshot {
  if (typeof value !== "object" || value === null || seen.has(value)) return { value };
  seen.add(value);
  if (typed(value)) return { value, content: contentOf(value) };
  if (!isData(value)) return { value };
  return { value, members: new Map(fieldsOf(value).map(([key, field]) => [key, snapshot(field.value, seen)])) };
}

/** Returns a text that differs for values with different data. */
export function dataOf(value: unknown): string {
  const describe = ({ value, members, content }: Snapshot): unknown => {
    if (members) return Array.from(members, ([key, member]) => [key, describe(member)]);
    return content ?? (Object(value) === value ? null : String(value));
  };
  return JSON.stringify(describe(snapshot(value)));
}

export function* changesSince({ value, members }: Snapshot, path: string[] = []): Generator<Change> {
  if (!members) return;
  const now = new Map(fieldsOf(value as object).map(([key, field]) => [key, field.value as unknown]));
  for (const key of members.keys()) if (!now.has(key)) yield { path: [...path, key] };
  for (const [key, member] of now) {
    const before = members.get(key);
    const isSame = before && Object.is(before.value, member);
    if (isSame && (!before.content || before.content === contentOf(member as object))) {
      yield* changesSince(before, [...path, key]);
    } else {
      yield changeTo(member, [...path, key]);
    }
  }
}

function changeTo(value: unknown, path: string[]): Change {
  try {
    return { path, value: pack(value, true) };
  } catch (error) {
    return { path, lost: messageOf(error) };
  }
}

/** Makes a stored change. Returns the reason if it cannot. */
export function restore(context: unknown, { path, value, lost }: Change): string | undefined {
  if (lost) return lost;
  const own = (holder: unknown, key: string): unknown => Object.getOwnPropertyDescriptor(Object(holder), key)?.value;
  const holder = path.slice(0, -1).reduce(own, context);
  if (typeof holder !== "object" || holder === null) return "this run's context has no such place";
  const key = path.at(-1)!;
  const old = own(holder, key);
  const next = value && unpack(value);
  // Other code may hold the same collection.
  if (old instanceof Map && next instanceof Map) {
    old.clear();
    next.forEach((member, name) => old.set(name, member));
  } else if (old instanceof Set && next instanceof Set) {
    old.clear();
    next.forEach((member) => old.add(member));
  } else {
    const fresh = !Object.hasOwn(holder, key) && { writable: true, enumerable: true, configurable: true };
    const isDone = value
      ? Reflect.defineProperty(holder, key, { value: next, ...fresh })
      : Reflect.deleteProperty(holder, key);
    if (!isDone) return "this run's context is frozen";
  }
  return undefined;
}
