// Checked by `tsc`, and never run. An expected error that does not come is an error itself.
/* eslint-disable @typescript-eslint/no-unsafe-call */
import { actor, type Client, type Execution, method, type Steps, task, type Worker } from "leasehold";
import { expectTypeOf } from "vitest";
import { z } from "zod";

const Wallet = actor("wallet", {
  state: { cents: 0 },
  methods: { debit: method<number, boolean>(), credit: method<number>(), rename: method({ input: z.string() }) },
});
const Cart = actor("cart", {
  state: z.object({ items: z.array(z.string()).default([]) }),
  methods: { add: method<string, number>(), pay: method() },
});

export async function callers(client: Client, steps: Steps) {
  const cart = client.actor(Cart, "ann");
  const wallet = Wallet.at("ann");
  expectTypeOf(await cart.add("tea")).toEqualTypeOf<number>();
  expectTypeOf(await cart.submit.add("tea")).toEqualTypeOf<Execution<number>>();
  expectTypeOf(await cart.tell.pay()).toEqualTypeOf<string>();
  expectTypeOf(await cart.state()).toEqualTypeOf<{ items: string[] }>();
  expectTypeOf(await client.actor("cart", "ann").ask("add", "tea")).toBeUnknown();
  expectTypeOf(await steps.ask("a", wallet).debit(1, { undo: "credit" })).toEqualTypeOf<boolean>();
  // @ts-expect-error No such method.
  await cart.remove("tea");
  // @ts-expect-error A wrong argument.
  await cart.add(1);
  // @ts-expect-error A missing argument.
  await cart.tell.add();
  // @ts-expect-error A surplus argument.
  await cart.pay(1);
  // @ts-expect-error No such field.
  await cart.readToken({ fields: ["cents"] });
  // @ts-expect-error The undo is required.
  await steps.ask("b", wallet).debit(1, {});
  // @ts-expect-error That undo takes another argument.
  await steps.ask("c", wallet).debit(1, { undo: "rename" });
  // @ts-expect-error The schema gives the type.
  await steps.tell("d", wallet).rename(1);
}

export function handlers(worker: Worker) {
  // @ts-expect-error A method is missing.
  worker.actor(Cart, { add: () => 1 });
  worker.actor(Cart, {
    // @ts-expect-error A wrong result.
    add: (_, item) => item,
    pay(me) {
      // @ts-expect-error The method of another actor.
      me.remind("idle", { after: { days: 1 } }).debit(1);
      // @ts-expect-error A wrong argument.
      me.tell(Wallet.at(me.key)).credit("1");
      // @ts-expect-error A wrong payload.
      me.tell(task<string>("mail"), 1);
      // @ts-expect-error A wrong item.
      me.state.items.push(1);
    },
  });
}

export async function unions(worker: Worker, steps: Steps) {
  const Outcome = z.union([z.object({ status: z.literal("published") }), z.object({ status: z.literal("rejected") })]);
  const publish = task<boolean, z.infer<typeof Outcome>>("publish");
  worker.on(publish, async (isDue, steps) => {
    if (!isDue) return { status: "rejected" };
    await steps.sleep("embargo", { days: 1 });
    return { status: "published" };
  });
  worker.on(publish, () => ({ status: "rejected" }));
  // @ts-expect-error No such member.
  worker.on(publish, () => ({ status: "lost" }));
  worker.on("untyped", (count: number) => count);
  await steps.run("typed", (step) => ({ status: step.idempotencyKey() ? "published" : "rejected" }), {
    returns: Outcome,
  });
  // @ts-expect-error No such member.
  await steps.run("wrong", () => ({ status: "lost" }), { returns: Outcome });
}
