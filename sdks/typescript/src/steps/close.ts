// Implements `steps.close`, which makes the server refuse further messages to a topic, and returns those that are left.
// A workflow can then finish without losing a message. Each message is taken by a step of its own, named `NAME/SEQ`,
// where `SEQ` is the message's position in the journal.
import { checkMessage, type Schema } from "../core/codec.js";
import { messageOf } from "../core/errors.js";
import { isName, Misuse, RENAME, type Site, unfit } from "./site.js";

export async function close<T>(site: Site, topic: string, schema: Schema<T> | undefined): Promise<T[]> {
  const { state, name } = site;
  const { journal } = state;
  if (typeof topic !== "string" || !isName(topic)) site.misuse("a topic must be 1 to 256 bytes long");

  // The `close` is stored first, so that no message can arrive after the rest has been taken.
  if (!journal.steps.has(name) && !state.stop) state.push({ kind: "close", name, topic });
  const rest = await site.until<number[]>(() => {
    const step = journal.steps.get(name);
    if (!step) return { need: "write", name };
    if (step.kind !== "close") throw unfit(name, step);
    if (step.topic !== topic)
      throw new Misuse(`an earlier run closed a different topic, ${JSON.stringify(step.topic)}; ${RENAME}`);
    site.reach({ seq: step.seq });
    return { value: [...journal.messages.keys()].filter((seq) => reserve(site, topic, seq)) };
  });

  await state.hold(take(site, rest, schema));
  const values = [];
  for (const seq of rest) {
    const taker = `${name}/${seq}`;
    await site.until(() => (journal.steps.has(taker) ? { value: undefined } : { need: "write", name: taker }));
    const stored = journal.steps.get(taker);
    if (stored?.kind !== "result" || stored.of !== seq) continue;
    values.push(
      await site.decode(
        journal.messages.get(seq)!.value,
        schema,
        "keep the schema compatible with stored messages",
        seq,
      ),
    );
  }
  return values;
}

/**
 * Reserves a message of the topic unless another step has taken it. Returns true if it belongs to this close, now or
 * from an earlier run.
 */
function reserve(site: Site, topic: string, seq: number): boolean {
  const { journal, choices } = site.state;
  const name = `${site.name}/${seq}`;
  if (journal.messages.get(seq)!.topic !== topic) return false;
  if (!journal.steps.has(name)) {
    if (!journal.untaken.get(topic)?.has(seq) || choices.has(seq)) return false;
    choices.add(seq);
  }
  site.claim(name);
  return true;
}

/**
 * Skips a message that cannot be decoded, or parks if the workflow parks on bugs. Parking keeps the message for a fixed
 * version of the code, whereas a skipped one is lost for good.
 */
function reportUndecodable(site: Site, seq: number, error: unknown): void {
  if (site.state.settings.onBug === "park")
    site.misuse(`message ${seq} cannot be decoded by this code: ${messageOf(error)}`);
  else site.log.warn(`Skipping message ${seq}, which cannot be decoded: ${messageOf(error)}`);
}

/** Queues a `result` for each new message. An unreadable one stays untaken, and later runs skip it too. */
async function take<T>(site: Site, seqs: number[], schema: Schema<T> | undefined): Promise<void> {
  const { state } = site;
  for (const seq of seqs) {
    const name = `${site.name}/${seq}`;
    if (state.journal.steps.has(name)) continue;
    const of = await checkMessage(state.journal.messages.get(seq)!.value, schema).then(
      () => seq,
      (error: unknown) => void reportUndecodable(site, seq, error),
    );
    if (!of) state.choices.remove(seq);
    if (!state.stop) state.push({ kind: "result", name, of });
  }
}
