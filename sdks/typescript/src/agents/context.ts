// Finds the changes that an AI agent's tool makes to its *context*, the object that the application passes to its
// tools. A resumed handler skips the tools whose steps are stored, so their changes are stored too, and applied again.
//
// The changes of an agent that runs inside a tool are *relative*: they record how much a number has grown or which
// items were appended, instead of only the final value.
import { isWatched } from "../actors/defaults.js";
import { messageOf, unlessThrown } from "../core/errors.js";
import { digest } from "./names.js";
import { isPlain, pack, type Packed, typed, unpack } from "./values.js";

/** One changed member. Without `value` it was deleted, unless `lost` says why its new value cannot be stored. */
export interface Change {
  path: string[];
  value?: Packed;
  lost?: string;
  /** The digest of the old value, if there was one. 0.4.0 stored none. */
  before?: string;
  /** Only a relative change has these. It is made on top of what other tools have changed since. */
  id?: string;
  /** The number that `value` has replaced. */
  from?: number;
  /** True if `value` has the new last items of the array at `path`. */
  appends?: true;
}

/**
 * A value at one moment. A data object has `members`, and a `Map`, a `Date` or the like has its JSON as `content`. Any
 * other object, such as a database client, has neither, and is compared only by identity.
 */
export interface Snapshot {
  value: unknown;
  members?: Map<string, Snapshot>;
  content?: string;
}

const FROZEN = "this run's context is frozen";

/**
 * An object with one of these methods is taken for a client or a pool. Its fields change all the time, and must not be
 * restored in another process.
 */
const SIGNS_OF_A_CLIENT = ["on", "addEventListener", "then", "close", "destroy", "end"];

/**
 * Returns an object's own data fields. Getters are skipped, except those that stand for defaults of an actor's state.
 */
export function fieldsOf(object: object): Map<string, unknown> {
  const fields = Object.entries(Object.getOwnPropertyDescriptors(object));
  return new Map(fields.filter(([, one]) => isField(one)).map(([key]) => [key, Reflect.get(object, key)]));
}

const isField = (field: PropertyDescriptor = {}) => "value" in field || isWatched(field);

export const fieldOf = (holder: unknown, key: string): unknown =>
  isField(Object.getOwnPropertyDescriptor(Object(holder), key)) ? Reflect.get(Object(holder), key) : undefined;

/** Returns false if the object is frozen. */
export function setField(holder: object, key: string, value: unknown): boolean {
  if (isField(Object.getOwnPropertyDescriptor(holder, key))) return Reflect.set(holder, key, value);
  return Reflect.defineProperty(holder, key, { value, writable: true, enumerable: true, configurable: true });
}

/** Returns true for an object whose fields are worth storing, as opposed to a client or another service. */
function isData(object: object): boolean {
  if (isPlain(object)) return true;
  if (ArrayBuffer.isView(object) || SIGNS_OF_A_CLIENT.some((name) => name in object)) return false;
  return [...fieldsOf(object).values()].every((value) => typeof value !== "function");
}

/** Returns the JSON of a `Map`, a `Date` or the like, or `undefined` if it cannot be stored. */
function contentOf(value: object): string | undefined {
  // A map of clients is no data either.
  return unlessThrown(() => JSON.stringify(pack(value, true)));
}

/** Captures a value. An object that occurs several times has its members only at its first occurrence. */
export function snapshot(value: unknown, seen = new Set<object>()): Snapshot {
  if (typeof value !== "object" || value === null || seen.has(value)) return { value };
  seen.add(value);
  if (typed(value)) return { value, content: contentOf(value) };
  if (!isData(value)) return { value };
  return { value, members: new Map(Array.from(fieldsOf(value), ([key, field]) => [key, snapshot(field, seen)])) };
}

/** Returns a text that differs for values with different data. */
export const dataOf = (value: unknown): string => JSON.stringify(describe(snapshot(value)));

function describe({ value, members, content }: Snapshot): unknown {
  if (members) return Array.from(members, ([key, member]) => [key, describe(member)]);
  return content ?? (Object(value) === value ? null : String(value));
}

const digestOf = (state?: Snapshot) =>
  state?.value === undefined ? undefined : digest(JSON.stringify(describe(state)));

/** Returns true if the member that a change sets still has the value that the tool found there. */
export function fits(context: unknown, { path, before }: Change): boolean {
  return digestOf(snapshot(path.reduce(fieldOf, context))) === before;
}

/**
 * Returns the changes since a snapshot. With the id of an inner `agent`, they are relative, and each gets an id that
 * begins with that one, so that it is not applied twice.
 */
export function changesSince(before: Snapshot, agent?: string): Change[] {
  const changes = Array.from(differences(before, [], !!agent), (change) => {
    const old = change.path.reduce<Snapshot | undefined>((holder, key) => holder?.members?.get(key), before);
    return { ...change, before: digestOf(old) };
  });
  return agent ? changes.map((change) => ({ ...change, id: agent + crypto.randomUUID() })) : changes;
}

/** Yields the changes between a snapshot and the present state of the same object. */
function* differences({ value, members, content }: Snapshot, path: string[], isRelative: boolean): Generator<Change> {
  if (content && content !== contentOf(value as object)) yield changeTo(value, path);
  if (!members) return;
  const now = fieldsOf(value as object);
  const length = members.get("length")?.value as number;
  if (isRelative && Array.isArray(value) && value.length > length) {
    yield { ...changeTo(value.slice(length), path), appends: true };
    for (let at = length; at < value.length; at++) now.delete(String(at));
    now.set("length", length);
  }
  for (const key of members.keys()) if (!now.has(key)) yield { path: [...path, key] };
  for (const [key, member] of now) {
    const before = members.get(key);
    if (before && Object.is(before.value, member)) {
      yield* differences(before, [...path, key], isRelative);
    } else {
      const isSum = isRelative && !Array.isArray(value) && [before?.value, member].every(Number.isFinite);
      yield { ...changeTo(member, [...path, key]), ...(isSum && { from: before!.value as number }) };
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

/** Returns the object whose member a change sets, or the array that it extends. */
export function holderOf(context: unknown, { path, appends }: Change): object | undefined {
  const holder = (appends ? path : path.slice(0, -1)).reduce(fieldOf, context);
  return typeof holder === "object" && holder !== null ? holder : undefined;
}

/** Makes a stored change. Returns the reason if it cannot. */
export function restore(context: unknown, change: Change): string | undefined {
  const { path, value, lost, from, appends } = change;
  if (lost) return lost;
  const holder = holderOf(context, change);
  const old = path.reduce(fieldOf, context);
  const next = value && unpack(value);
  if (!holder || (appends && !Array.isArray(old))) return "that path does not exist in this run's context";
  // Other code may hold the same collection.
  if (old instanceof Map && next instanceof Map) {
    old.clear();
    next.forEach((member, name) => old.set(name, member));
  } else if (old instanceof Set && next instanceof Set) {
    old.clear();
    next.forEach((member) => old.add(member));
  } else if (appends) {
    if (!Object.isExtensible(old)) return FROZEN;
    for (const item of next as unknown[]) (old as unknown[]).push(item);
  } else if (path.length === 0) {
    return "the context itself cannot be replaced";
  } else {
    const key = path.at(-1)!;
    // If another tool has changed the number since, this adds the difference instead of overwriting it.
    const sum = from !== undefined && typeof old === "number" && old !== from ? old + ((next as number) - from) : next;
    if (!(value ? setField(holder, key, sum) : Reflect.deleteProperty(holder, key))) return FROZEN;
  }
  return undefined;
}
