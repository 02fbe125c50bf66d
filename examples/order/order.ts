// An order that reserves stock, charges a card and ships. If it cannot end well, the engine undoes what was done.
import { child, Permanent, task, Worker } from "leasehold";
import { bank, carrier, stock } from "./services.js";

export interface Order {
  /** Each names its step, so none may stand twice. */
  items: string[];
  cents: number;
  address: string;
}

// After a bug in the handler, an order waits for new code and is not refunded.
export const order = task<Order, string>("order", { stepDefaults: { retries: 5 } });
export const ship = task<Order, string>("ship");
export const release = task<string, null>("release");
export const refund = task<string, null>("refund");

export const worker = new Worker("shop");

worker.on(order, async (placed, steps) => {
  for (const item of placed.items) {
    await steps.run(["reserve", item], (step) => stock.reserve(item, step.idempotencyKey()), {
      undo: (hold) => child(release, hold),
    });
  }
  await steps.run("charge", (step) => bank.charge(placed.cents, step.idempotencyKey()), {
    undo: (payment) => child(refund, payment),
  });
  // The customer may cancel the execution meanwhile. That starts the undos too.
  await steps.sleep("cool-off", { minutes: 30 });
  return steps.call("ship", ship, placed);
});

worker.on(ship, ({ address }, steps) => {
  if (!carrier.serves(address)) throw new Permanent(`nobody delivers to ${address}`);
  return steps.run("send", (step) => carrier.send(address, step.idempotencyKey()));
});

// Undos are tasks of their own, with retries. They run newest first.
worker.on(release, (hold) => stock.release(hold));
worker.on(refund, (payment) => bank.refund(payment));
