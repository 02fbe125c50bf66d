// Closes a topic, and takes the messages that are left.
import type { Schema } from "../core/codec.js";
import { postpone, TOO_OLD } from "../worker/outcome.js";
import { isName, Misuse, RENAME, type Site, unfit } from "./site.js";

export async function close<T>(site: Site, topic: string, schema: Schema<T> | undefined): Promise<T[]> {
  const [{ state, name }, { journal, lease }] = [site, site.state];
  if (typeof topic !== "string" || !isName(topic)) site.misuse("a topic has 1 to 256 bytes");
  if (!lease.hasSteps2) return site.end(postpone(lease, `steps.close needs a newer server; ${TOO_OLD}`));
  if (!journal.steps.has(name) && !state.stop) state.push({ kind: "close", name, topic });
  const rest = await site.until<number[]>(() => {
    const step = journal.steps.get(name);
    if (!step) return { need: "write", name };
    if (step.kind !== "close") throw unfit(name, step);
    if (step.topic !== topic) throw new Misuse(`it has closed the topic ${JSON.stringify(step.topic)}; ${RENAME}`);
    site.reach({ seq: step.seq });
    return { value: [...journal.messages.keys()].filter((seq) => take(site, topic, seq)) };
  });
  const values = [];
  for (const seq of rest) {
    const taker = `${name}/${seq}`;
    await site.until(() => (journal.steps.has(taker) ? { value: undefined } : { need: "write", name: taker }));
    values.push(await site.decode(journal.messages.get(seq)!.value, schema, "let the schema read every message"));
  }
  return values;
}

/** Takes a message of the topic that is free. Returns true if this close has it, now or from an earlier run. */
function take(site: Site, topic: string, seq: number): boolean {
  const [{ state }, name] = [site, `${site.name}/${seq}`];
  const stored = state.journal.steps.get(name);
  const isFree = state.journal.untaken.get(topic)?.has(seq) && !state.taking.has(seq);
  if (!isFree && !(stored?.kind === "result" && stored.of === seq)) return false;
  site.claim(name);
  state.taking.add(seq);
  if (isFree && !state.stop) state.push({ kind: "result", name, of: seq });
  return true;
}
