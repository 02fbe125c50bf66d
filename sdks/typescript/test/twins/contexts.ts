// The agents of the rows in which tools fail while they share a context.
import { tool, ToolLoopAgent } from "ai";
import { z } from "zod";
import { answer, base, cents } from "./shop.js";
import type { Twin } from "./twin.js";

export interface Account {
  refunded: number;
  notes: unknown[];
}

/** Tools that all change one context. `flaky` and `late` fail once in a durable play. */
export function sharing(twin: Twin, account: Account) {
  const events = new EventTarget();
  const next = (name: string) => new Promise((resolve) => events.addEventListener(name, resolve));
  const book = (cents: number) => {
    account.refunded += cents;
    account.notes.push(cents);
    return "ok";
  };
  const failOnce = (name: string) => {
    setImmediate(() => events.dispatchEvent(new Event("tried")));
    if (twin.sdk && twin.count(name) === 1) throw new twin.sdk.Transient("The bank is down");
    return twin.note(name);
  };
  const of = (execute: (cents: number) => unknown, needsApproval = false) =>
    tool({ inputSchema: cents, needsApproval, execute: ({ cents }) => execute(cents) });
  const credit = of((cents) => (twin.note(`credit:${cents}`), book(cents)));
  const later = of((cents) => new Promise(setImmediate).then(() => new Promise(setImmediate)).then(() => book(cents)));
  const expert = tool({
    inputSchema: z.object({ model: z.string() }),
    execute: async ({ model }) => {
      const settings = {
        ...base(twin, model),
        tools: { credit, later },
        toolsContext: { credit: account, later: account } as never,
      };
      if (twin.row.given.announces) account.notes.push("asking");
      try {
        return (await twin.wrap(new ToolLoopAgent(settings)).generate({ prompt: model })).text;
      } finally {
        setImmediate(() => events.dispatchEvent(new Event("tried")));
      }
    },
  });
  const tools = {
    credit,
    expert,
    refund: of((cents) => (twin.note(`refund:${cents}`), book(cents)), true),
    flaky: of((cents) => Promise.resolve(book(cents)).then(() => failOnce(`flaky:${cents}`))),
    /** Changes the context only after a wait. */
    late: of((cents) => new Promise(setImmediate).then(() => (book(cents), failOnce(`late:${cents}`)))),
    /** Outlasts the first try of another tool. */
    slow: of((cents) => next("tried").then(() => (twin.note(`slow:${cents}`), book(cents)))),
    /** Fails only after `peek`, which has begun earlier, has ended. */
    waiting: of(async (cents) => {
      book(cents);
      events.dispatchEvent(new Event("booked"));
      await new Promise(setImmediate);
      return failOnce(`waiting:${cents}`);
    }),
    peek: of(() => next("booked").then(() => twin.note("peek"))),
  };
  return { tools, toolsContext: Object.fromEntries(Object.keys(tools).map((name) => [name, account])) as never };
}

export const agents = {
  async account(twin: Twin) {
    const account: Account = { refunded: 0, notes: [] };
    await answer(twin, sharing(twin, account));
    return [account.refunded, (twin.row.given.ordered ? account.notes : account.notes.sort()).join(" ")];
  },

  /** A tool changes each kind of value in a map, and fails once. */
  async collections(twin: Twin) {
    const tags = new Set(["old"]);
    const due = new Date(0);
    const line = { count: 0 };
    const context = new Map<string, unknown>(Object.entries({ tags, due, line, coupon: "old" }));
    const execute = () => {
      tags.add(`tag${tags.size}`);
      due.setTime(due.getTime() + 1);
      line.count++;
      context.set("hadCoupon", context.delete("coupon"));
      if (twin.sdk && twin.count("change") === 1) throw new twin.sdk.Transient("The bank is down");
      return "ok";
    };
    const change = tool({ inputSchema: z.object({}), execute });
    await answer(twin, { tools: { change }, toolsContext: { change: context } as never });
    return JSON.stringify([...context], (_, value: unknown) => (value instanceof Set ? [...value] : value));
  },

  /** One tool asks the same of an inner agent for two customers. Bob is first in its second try. */
  async customers(twin: Twin) {
    const whose = tool({ inputSchema: z.object({}), execute: (_, { context }) => twin.note(context as never) });
    const ask = async (name: string) => {
      const settings = { ...base(twin, "inner"), tools: { whose }, toolsContext: { whose: name } as never };
      return `${name}:${(await twin.wrap(new ToolLoopAgent(settings)).generate({ prompt: "Who?" })).text}`;
    };
    const execute = async () => {
      const isFirst = twin.count("all") === 1;
      const answers = [await ask(isFirst ? "ann" : "bob"), await ask(isFirst ? "bob" : "ann")];
      if (twin.sdk && isFirst) throw new twin.sdk.Transient("The bank is down");
      return answers.sort().join();
    };
    return answer(twin, { tools: { all: tool({ inputSchema: z.object({}), execute }) } });
  },
};
