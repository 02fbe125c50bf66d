// Removes the large values that nothing in the engine names. One call marks an object, and a later one deletes it.
//
// To mark an object is to set this engine's note for it to "unused"; see `notes.ts`.
import { type Client, link } from "../client/client.js";
import { utf8 } from "../core/codec.js";
import { refuseUnknown } from "../core/errors.js";
import { type Duration, toMs } from "../core/time.js";
import { type Listed, listing, noteOf, storeId, takeOver, UNUSED, USED } from "./notes.js";
import { Reader } from "./reader.js";
import { NAME, type Store } from "./stores.js";

/**
 * The action for one object. An `unowned` object has no note, and a `foreign` one has only other engines' notes. Both
 * are kept. `noteUsed` writes this engine's note as used, and `mark` as unused. `dropNote` deletes only that note,
 * because another engine owns the object too, or the object is gone.
 */
type Verdict = "keep" | "unowned" | "foreign" | "noteUsed" | "mark" | "dropNote" | "delete";

/**
 * Deletes the objects that an earlier call has marked `olderThan` ago, and returns their names.
 * It marks this engine's objects that are so old and have no use.
 *
 * `adopt` takes over the objects without an owner, and those that the engine's store wrote before it was restored or
 * moved. Pass it once, and never on a copy that runs beside its original.
 *
 * It reads all executions, actors and schedules, so it needs an unconfined key with `read` and `payloads`.
 */
export async function removeUnused(
  client: Client,
  { olderThan, dryRun, adopt = false, ...rest }: { olderThan: Duration; dryRun?: boolean; adopt?: boolean },
): Promise<string[]> {
  refuseUnknown(rest, "removeUnused");
  const { connection, logger } = client[link];
  const { store } = connection.codec;
  const before = Date.now() - toMs(olderThan ?? {}, "olderThan");
  if (!store)
    throw new TypeError("The client's codec has no store; create the client with the codec that your workers use");

  const reader = await Reader.open(connection);
  // It asks anew, because another engine may have taken the address.
  const owner = await storeId(connection);
  if (adopt && !dryRun) await takeOver(store, owner);

  const sweep = new Sweep(store, owner, before, await usedNames(reader), adopt);
  const verdicts = new Map<string, Verdict>();
  for (const [name, listed] of await listing(store)) verdicts.set(name, await sweep.judge(name, listed));
  const namesOf = (wanted: Verdict) => [...verdicts.keys()].filter((name) => verdicts.get(name) === wanted);

  const unowned = namesOf("unowned").length;
  const foreign = namesOf("foreign").length;
  if (unowned)
    logger.warn(
      `${unowned} objects have no owner and were kept; if only this engine uses them, pass adopt: true once.`,
    );
  if (foreign)
    logger.warn(
      `${foreign} objects belong to another engine and were kept; if this store has replaced their owner, as after a ` +
        "restore, pass adopt: true once, and otherwise check the server URL and the codec's store location.",
    );

  if (dryRun) return namesOf("delete").sort();
  for (const name of namesOf("noteUsed")) await store.put(noteOf(name, owner), utf8(USED));
  for (const name of namesOf("mark")) await store.put(noteOf(name, owner), utf8(UNUSED));

  const due = new Set([...namesOf("dropNote"), ...namesOf("delete")]);
  const removed = [];
  // The first list may be old by now. It would give an old time to a mark that another call has just put.
  for (const [name, listed] of await listing(store)) {
    if (due.has(name) && (await sweep.remove(name, await sweep.judge(name, listed)))) removed.push(name);
  }
  return removed.sort();
}

/** Returns everything in the engine's values that looks like an object's name. A false match only keeps an object. */
async function usedNames(reader: Reader): Promise<Set<string>> {
  const used = new Set<string>();
  const see = (text: string) => {
    const hidden = Array.from(text.matchAll(/"(?:input_payload|\w+_base64)":"([A-Za-z0-9+/]*)/g), ([, data]) => data!);
    // A name may also be hidden in base64. `& ~3` keeps only whole groups of four characters.
    const texts = [text, ...hidden.map((data) => atob(data.slice(0, data.length & ~3)))];
    // The name is copied, because V8 would keep the whole response in memory for a substring of it.
    for (const name of texts.join().match(NAME) ?? []) used.add(structuredClone(name));
  };
  // The engine may copy a name to a place that the first pass has left behind.
  for (let pass = 0; pass < 2; pass++) {
    for await (const { answer } of reader.schedules()) see(answer);
    for await (const { answer } of reader.states()) see(answer);
    for await (const id of reader.executions()) {
      for await (const answer of reader.values(id)) see(answer);
    }
  }
  return used;
}

/**
 * One pass of `removeUnused` for the engine `owner`. Objects and notes that were written after `before` are too young.
 */
class Sweep {
  constructor(
    private readonly store: Store,
    private readonly owner: string,
    private readonly before: number,
    private readonly used: Set<string>,
    private readonly adopts: boolean,
  ) {}

  /** Decides what to do with an object. It is deleted only if it was marked before `before`, and not written since. */
  async judge(name: string, { writtenAt, notes }: Listed): Promise<Verdict> {
    const notedAt = notes.get(this.owner);
    const isOwn = notedAt !== undefined;
    if (notes.size === 0 && !this.adopts) return "unowned";
    if (this.used.has(name)) return !isOwn || (await this.#isMarked(name)) ? "noteUsed" : "keep";
    if (notes.size > 0 && !isOwn) return "foreign";
    if (Math.max(writtenAt ?? 0, notedAt ?? 0) > this.before) return isOwn ? "keep" : "noteUsed";
    // A write clears the mark also if it puts no note, as when its client could not read the id of the store.
    if (!isOwn || (writtenAt ?? 0) > notedAt || !(await this.#isMarked(name))) return "mark";
    return writtenAt !== undefined && notes.size === 1 ? "delete" : "dropNote";
  }

  /** Returns true if the object is gone. Of one that another engine owns too, only the note goes. */
  async remove(name: string, verdict: Verdict): Promise<boolean> {
    const isDeleted = verdict === "delete" && (await this.#delete(name));
    if (isDeleted || verdict === "dropNote") await this.store.delete(noteOf(name, this.owner));
    return isDeleted;
  }

  async #isMarked(name: string): Promise<boolean> {
    return new TextDecoder().decode(await this.store.get(noteOf(name, this.owner))) === UNUSED;
  }

  /**
   * Deletes an object, and puts it back if someone has written it again meanwhile. Returns true if it is gone.
   *
   * A writer sets its note to used before it writes the object. So either the check after the delete sees that note, or
   * the writer's object arrives after the delete.
   */
  async #delete(name: string): Promise<boolean> {
    const data = await this.store.get(name);
    let isUnused = false;
    try {
      await this.store.delete(name);
      isUnused = await this.#isMarked(name);
    } finally {
      if (!isUnused) await this.store.put(name, data);
    }
    return isUnused;
  }
}
