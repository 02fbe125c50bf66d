// Fills a server with the last hour of a shop, so that every page has something to show.
import { actor, child, method, Permanent, schedule, task, Wait } from "../../sdks/typescript/dist/index.js";
import { until } from "./servers.js";

export const BUDGET = "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";
export const QUOTA = "0b9c8d7e-6f5a-4b3c-9d2e-1f0a9b8c7d6e";

/** The lanes that have a worker. Nobody serves `media`. */
export const LANES = ["default", "mail", "payments", "agents"];

const mail = task("mail.send", { lane: "mail", description: "Sends one mail to a customer." });
const refund = task("order.refund", { lane: "payments" });
const answer = task("ticket.answer", { lane: "agents", budgets: [BUDGET], quota: QUOTA });

export const Cart = actor("cart", {
  state: { items: [], address: "1 Mill Lane" },
  methods: { add: method(), clear: method() },
});

/** Starts the worker of the carts. It has a bug for an empty item. */
export function carts(server) {
  const worker = server.worker("carts");
  worker.actor(Cart, {
    add(me, item) {
      if (!item) throw new Error("The catalogue has no price for this item");
      me.remind("idle", { after: { days: 1 } }).clear();
      return me.state.items.push(item);
    },
    clear: (me) => me.delete(),
  });
  return worker.start();
}

/** Leaves one cart at rest, and one that a failed message has paused. */
async function fillCarts(server) {
  await carts(server);
  const [ann, ben] = ["ann", "ben"].map((key) => server.client.actor(Cart, key));
  await Promise.all([ann.add("tea"), ann.add("milk"), ben.add("rice")]);
  await Promise.all([ann.tell.add("", { retries: 0 }), ann.tell.add("honey"), ann.tell.add("bread")]);
  await until("it is paused", async () => (await server.client.call("list_actors", { stuck: true })).items.length);
}

/** Starts the workers. While `relay.isDown`, every mail fails. */
export async function workers(server) {
  const relay = { isDown: false };
  const mailer = server.worker("mailer").on(mail, ({ to }) => {
    if (relay.isDown) throw new Permanent(`SMTP 421: the relay refused the mail to "${to}"`, { category: "SmtpError" });
  });

  let tries = 0;
  const payments = server.worker("payments", { lanes: ["payments"] });
  payments.on(refund, async (order, steps) => {
    await steps.run("load-order", () => order);
    await steps.call("check-fraud", "fraud.score", order);
    const reserve = () => {
      if (tries++ === 0) throw new Error("GatewayTimeout: no answer in 3 s");
      return { hold: "hold_5f2c91", cents: order.cents };
    };
    await steps.run("reserve-funds", reserve, { undo: (hold) => child("funds.release", hold) });
    await steps.all(await Promise.all([1, 2, 3].map((n) => steps.spawn(["void-label", n], "label.void", n))));
    await steps.sleep("cool-off", { minutes: 2 });
    const subject = `Refund ${order.cents / 100} € for the order ${order.order}`;
    const vote = await steps.wait("finance", Wait.approval({ subject, timeout: { hours: 4 } }));
    return vote.isApproved ? "refunded" : "refused";
  });
  payments.on("order.ship", async (order, steps) => {
    await steps.run("charge", () => order.cents, { undo: (cents) => child("funds.release", { cents }) });
    await steps.call("book-carrier", "carrier.book", order);
  });
  payments.on("carrier.book", async (order, steps) => {
    await steps.run("quote", () => 790);
    await steps.run("print-label", () => Promise.reject(new Permanent(`No carrier serves ${order.postcode}`)));
  });
  for (const kind of ["fraud.score", "funds.release", "label.void"]) payments.on(kind, () => "done");

  // An answer streams each sentence that it is sent, up to an empty one.
  const agents = server.worker("agents").on(answer, async (_question, steps, ctx) => {
    await steps.run("plan", () => ctx.spend(BUDGET, { tokens: 3100 }).then(() => "reply"));
    for (let n = 0, text; (text = await steps.receive(["hear", n], "sentence")); n++) {
      await steps.run(["say", n], () => ctx.emit(text));
    }
  });

  const general = server.worker("general", { slots: 32 });
  for (const kind of ["stock.sync", "page.render", "image.resize", "album.fetch", "album.publish"]) {
    general.on(kind, (payload) => {
      if (payload === "broken") throw new Permanent("The file is no image");
      return "done";
    });
  }
  general.on("album.review", async (_payload, steps) => void (await steps.receive("verdict", "verdict")));
  general.schedules("shop", [
    schedule("stock", "stock.sync", null, { cron: "*/15 * * * *", timeZone: "Europe/Berlin" }),
  ]);

  await server.client.createBudget(BUDGET, { limits: { tokens: 5000 }, reset: "@monthly" });
  await server.client.createQuota(QUOTA, { concurrency: 2 });
  await Promise.all([mailer, payments, agents, general].map((worker) => worker.start()));
  return relay;
}

const times = (count, make) => Promise.all(Array.from({ length: count }, (_, index) => make(index)));

export const sendMails = ({ client }, count) => times(count, (n) => client.submit(mail, { to: `user${n}@shop.test` }));

export const waitingMedia = ({ client }, count) => times(count, (n) => client.submit("clip.cut", n, { lane: "media" }));

export const ask = ({ client }) => client.submit(answer, "Where is my parcel?", { quotaKey: "customer-7" });

export const ship = ({ client }) =>
  client.submit("order.ship", { cents: 4900, postcode: "99999" }, { lane: "payments" });

/** Returns a refund that waits for its approval. */
export async function openRefund(server) {
  const order = { order: "A-20417", cents: 184_900, reason: "damaged" };
  const run = await server.client.submit(refund, order, { tags: { "shop.order": order.order } });
  await server.advance(180, LANES);
  return run;
}

/** Returns a flow with a stack, a failed branch, and a member `review` that waits for the message `verdict`. */
export function album({ client }) {
  const flow = client.flow("album.import");
  const after = flow.add("fetch", "album.fetch");
  const sizes = Array.from({ length: 12 }, (_, n) => flow.add(`resize-${n}`, "image.resize", n, { after }));
  flow.add("cover", "page.render", null, { after: flow.add("thumbnail", "page.render", "broken", { after }) });
  flow.add("publish", "album.publish", null, { after: flow.add("review", "album.review", null, { after: sizes }) });
  return flow.submit();
}

/** Plays the whole hour, and returns the ids of what has a page of its own. */
export async function fill(server) {
  const { client } = server;
  const relay = await workers(server);
  const refunding = await openRefund(server);
  for (let minute = 0; minute < 55; minute++) {
    relay.isDown = minute >= 50;
    const count = 7 + Math.round(3 * Math.sin(minute / 5));
    await Promise.all([sendMails(server, 3), times(count, (n) => client.submit("page.render", n))]);
    if (minute === 40) await waitingMedia(server, 24);
    await server.advance(60, LANES);
  }
  const [answering, shipping, flow] = await Promise.all([ask(server), ship(server), album(server)]);
  await answering.send("sentence", "Your parcel left our store this morning. ");
  await client.submit("clip.scan", null, { lane: "media", delay: { days: 1 } });
  const { bulk_id } = await client.call("start_bulk", { action: "cancel", filter: { kind: "clip.scan" } });
  await until("the bulk job ends", async () => (await client.call("describe_bulk", { bulk_id })).state !== "running");
  await server.key("checkout", "producer");
  await server.advance(5, LANES);
  await client.call("set_lane_shares", { lane_id: "media", weights: { acme: 5 } });
  // Their entries have expired in the skipped hour.
  await until("the workers are listed again", async () => (await client.call("list_workers", {})).items.length === 4);
  await fillCarts(server);
  return { refund: refunding.id, answer: answering.id, shipping: shipping.id, flow: flow.id, bulk: bulk_id };
}
