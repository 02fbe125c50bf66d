// The actor of driver.js, whose methods interpret their argument, and a client's calls to it.
import * as leasehold from "leasehold";
import { z } from "zod";

const { actor, method, Permanent } = leasehold;

const State = z.object({ items: z.array(z.any()).default([]) });

const define = (schema) =>
  actor("list", {
    state: State,
    schema,
    migrate: (from, state) => ({ ...state, items: [...state.items, `from ${from}`] }),
    methods: {
      pure: method({ pure: true }),
      plain: method(),
      back: method(),
      stepped: method(),
      holding: method({ holdsKey: true }),
    },
  });

export const at = (key) => actor("list").at(key);
export const methodOf = (given) => given.method ?? "plain";

/** The lines that only a method has. Each returns the list of the values that it adds. */
const LINES = {
  push: (me, { push }) => void me.state.items.push(push),
  push_bytes: (me, { push_bytes }) => void me.state.items.push("x".repeat(push_bytes)),
  push_in: async (me, { push_in }, steps) => void (await steps.run(push_in, () => me.state.items.push(push_in))),
  read: (me, { read }) => [{ items: [...me.state.items], key: me.key, now: me.now.getTime() }[read]],
  raise(_me, { raise }) {
    throw new (raise === "refuses" ? Permanent : RangeError)(`it ${raise}`);
  },
  post(me, line) {
    const pad = "pad_bytes" in line ? [{ back: "x".repeat(line.pad_bytes) }] : [];
    me.tell(at(line.post))(methodOf(line), [...line.do, ...pad]);
  },
  async by_now(me, { by_now, then }, steps, interpreter) {
    const now = me.now.getTime();
    await interpreter().ask({ effect: by_now, now, attempt: me.ctx.attempt });
    return interpreter().lines(steps, then[now % 2]);
  },
  remind(me, line) {
    const when = ["after", "within", "every"].find((word) => `${word}_ms` in line);
    me.remind(line.remind, { [when]: { milliseconds: line[`${when}_ms`] } })(methodOf(line), line.do);
  },
  forget: (me, { forget }) => void me.forget(forget),
  delete: (me) => void me.delete(),
  back() {},
};

export function registerActor(worker, version, interpreterOf) {
  async function stepped(me, lines, steps) {
    const values = [];
    // A pure method that reads its context joins no batch.
    const interpreter = () => interpreterOf(me.ctx);
    for (const line of lines) {
      const own = LINES[Object.keys(LINES).find((name) => name in line)];
      values.push(...((await (own ? own(me, line, steps, interpreter) : interpreter().lines(steps, [line]))) ?? []));
    }
    return values;
  }
  const plain = (me, lines) => stepped(me, lines);
  const back = (me, lines) =>
    plain(
      me,
      lines.flatMap((line) => line.back ?? []),
    );
  worker.actor(define(version), { pure: plain, plain, back, stepped, holding: stepped });
}

/** Registers a version that has only one method. */
export function registerOlderActor(worker, name, input) {
  worker.actor(actor("list", { state: State, methods: { [name]: method({ input }) } }), { [name]() {} });
}

export async function callActor(call, client, canonical, options) {
  const list = client.actor(define(1), call.actor);
  const to = methodOf(call);
  switch (call.call) {
    case "submit":
      if (call.tell) return canonical(await list.tell[to](call.payload, { idempotencyKey: call.idempotency_key }));
      return canonical((await client.actor("list", call.actor).submit(to, call.payload, options)).id);
    case "submit_many":
      return (await Promise.all(call.payloads.map((lines) => list.tell[to](lines)))).map(canonical);
    case "ask":
      return list[to](call.payload, { timeout: { milliseconds: call.timeout_ms } });
    case "state":
      return (await list.state()).items;
    case "watch":
      for await (const { state } of list.watch()) if (state.items.length >= call.until) return state.items;
  }
  throw new RangeError(`no answer to ${call.call}`);
}
