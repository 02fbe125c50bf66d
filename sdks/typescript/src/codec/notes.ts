// Records which engine owns an object, and since when that engine has had no use for it.
// A *note* is a small object of the same store. Its name is that of the object, a dot, and the id of the engine's store.
import type { CallOptions, Connection } from "../api/connection.js";
import { isName, type Store } from "./stores.js";

export const USED = "used";
export const UNUSED = "unused";

/** Returns the id of the engine's store, which owns the objects that a call writes. */
export type Owner = () => Promise<string | undefined>;

export const noteOf = (name: string, owner: string): string => `${name}.${owner}`;

/** Asks for the id of the engine's store. An older server has none. */
export async function storeId(connection: Connection, options?: CallOptions): Promise<string | undefined> {
  return (await connection.call("whoami", {}, options)).store_id ?? undefined;
}

const owners = new WeakMap<Connection, string>();

/** A submit in a transaction must work without a server. An object without an owner is merely never removed. */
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
  /** By owner. */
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
