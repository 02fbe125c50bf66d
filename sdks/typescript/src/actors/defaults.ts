// Tracks the fields of an actor's state that were filled in from defaults, because the stored state lacks them.
//
// A state that a method leaves unchanged is not written. But it must be written if a default is *unstable*, such as a
// random id, or if the method has assigned such a field. The next message could otherwise see another value.
import { isInSeconds } from "../core/time.js";

export type Members = Record<string, unknown>;

export const isObject = (value: unknown): value is Members => typeof value === "object" && value !== null;

/** Also true for an object of another realm, as in Jest. */
export function isPlain(value: unknown): value is Members {
  return isObject(value) && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;
}

/**
 * Returns true for a value that looks like the current time. Comparing two reads would miss such a default, because
 * both may fall into the same millisecond.
 */
export function isNow(value: unknown): boolean {
  const time = typeof value === "string" ? Date.parse(value) : value instanceof Date ? value.getTime() : value;
  if (typeof time !== "number") return false;
  return isInSeconds(time) ? Math.abs(Date.now() / 1000 - time) < 2 : Math.abs(Date.now() - time) < 1000;
}

const hasNow = (json: unknown): boolean => (isObject(json) ? Object.values(json).some(hasNow) : isNow(json));

/**
 * Returns the top-level fields that the stored JSON `found` lacks, and whose defaults differ between the reads `first`
 * and `second`, or look like the current time.
 */
export function unstableFields(found: Members, first: Members, second: Members): Members {
  const isUnstable = ([name, value]: [string, unknown]) =>
    !Object.hasOwn(found, name) && (hasNow(value) || JSON.stringify(value) !== JSON.stringify(second[name]));
  return Object.fromEntries(Object.entries(first).filter(isUnstable));
}

/** Makes `console.log` show the values, and not their accessors. */
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

const getters = new WeakSet<object>();

/** Returns true for an accessor of `watchDefaults`, which stands for a plain field. */
// eslint-disable-next-line @typescript-eslint/unbound-method -- It is not called.
export const isWatched = ({ get }: PropertyDescriptor = {}): boolean => !!get && getters.has(get);

/**
 * Calls `onAssign` when a field of `state` that `found` lacks is assigned, also with the value that it has.
 * It uses accessors, because `structuredClone` refuses a proxy.
 */
export function watchDefaults(state: unknown, found: unknown, onAssign: () => void): void {
  if (!isPlain(state)) return;
  for (const [name, member] of Object.entries(state)) {
    const isStored = isObject(found) && Object.hasOwn(found, name);
    watchDefaults(member, isStored ? found[name] : undefined, onAssign);
    if (isStored) continue;
    Object.defineProperty(state, INSPECT, { value: () => ({ ...state }), configurable: true });
    const get = () => member;
    getters.add(get);
    Object.defineProperty(state, name, {
      get,
      set(this: Members, value: unknown) {
        Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
        onAssign();
      },
    });
  }
}
