// A cart. It is paid from its owner's wallet, and goes away after a day without use.
import { actor, type Client, method } from "leasehold";
import { price, ship, worker } from "./shared.js";
import { Wallet } from "./wallet.js";

const methods = { add: method<string, number>(), pay: method(), clear: method() };
export const Cart = actor("cart", { state: { items: [] as string[] }, methods });

worker.actor(Cart, {
  add(me, item) {
    me.remind("idle", { after: { days: 1 } }).clear();
    return me.state.items.push(item);
  },
  async pay(me, _, steps) {
    await steps.ask("debit", Wallet.at(me.key)).debit(price(me.state.items), { undo: "credit" });
    await steps.run("ship", (step) => ship(me.state.items, step.idempotencyKey()));
    me.delete();
  },
  clear: (me) => me.delete(),
});

export const addTea = (client: Client) => client.actor(Cart, "ann").add("tea");
