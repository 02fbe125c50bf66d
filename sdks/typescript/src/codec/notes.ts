// Records which engines use an object in a codec's object storage, and since when they have had no use for it. Several
// engines may share one bucket, and `removeUnused` must not delete the objects of another.
//
// A *note* is a small object in the same storage, which contains `USED` or `UNUSED`. Its name is that of the object, a
// dot, and the id of the engine's store. An engine with a note is an *owner* of the object.
import type { CallOptions, Connection } from "../api/connection.js";
import { utf8 } from "../core/codec.js";
import { LeaseholdError } from "../core/errors.js";
import { isName, type Store } from "./stores.js";

export const USED = "used";
export const UNUSED = "unused";

/** Returns the id of the engine's store, which owns the objects that a call writes. */
export type Owner = () => Promise<string | undefined>;

/** Returns the name of an owner's note for an object. */
export const noteOf = (name: string, owner: string): string => `${name}.${owner}`;

/** Asks for the id of the engine's store. */
export async function storeId(connection: Connection, options?: CallOptions): Promise<string> {
  const { store_id } = await connection.call("whoami", {}, options);
  if (!store_id) throw new LeaseholdError("The server did not report the id of its store; check LEASEHOLD_URL.");
  return store_id;
}

const owners = new WeakMap<Connection, string>();

/**
 * Returns a getter for the engine's id, which remembers the first answer. It ignores errors, because a submit in a
 * transaction must work while the server is down. The only cost is that an object without an owner is not removed.
 */
export function ownerOf(connection: Connection): Owner {
  return async () => {
    if (!owners.has(connection)) {
      const id = await storeId(connection, { signal: AbortSignal.timeout(2000) }).catch(() => undefined);
      if (id) owners.set(connection, id);
    }
    return owners.get(connection);
  };
}

/** The times of an object and of its notes. */
export interface Listed {
  /** Absent if only notes are left. */
  writtenAt?: number;
  /** The time of each owner's note, by the owner's id. */
  notes: Map<string, number>;
}

/** Returns the objects by name, without the files of other programs. */
export async function listing(store: Store): Promise<Map<string, Listed>> {
  const found = new Map<string, Listed>();
  for await (const entry of store.list()) {
    const name = entry.name.split(".", 1)[0]!;
    if (!isName(name)) continue;
    const listed: Listed = found.get(name) ?? { notes: new Map() };
    found.set(name, listed);
    if (name === entry.name) listed.writtenAt = entry.time.getTime();
    else listed.notes.set(entry.name.slice(name.length + 1), entry.time.getTime());
  }
  return found;
}

/** The number of characters that the id of a store shares with the ids of its copies. */
const SHARED_LENGTH = 18;

/** Replaces the notes that copies of the engine's store have written. */
export async function takeOver(store: Store, owner: string): Promise<void> {
  for (const [name, { notes }] of await listing(store)) {
    for (const other of notes.keys()) {
      if (other === owner || !other.startsWith(owner.slice(0, SHARED_LENGTH))) continue;
      await store.put(noteOf(name, owner), utf8(USED));
      await store.delete(noteOf(name, other));
    }
  }
}
