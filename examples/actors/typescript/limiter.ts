// A rate limiter: each key has a bucket of 10 tokens, and gains one an hour by the server's clock.
import { actor, Client, method, task } from "leasehold";
import { worker } from "./shared.js";

const SIZE = 10;
const REFILL_MS = 3_600_000;

export const Limiter = actor("limiter", {
  state: { tokens: SIZE, filledAt: 0 },
  methods: { take: method<void, boolean>({ pure: true }) },
});

worker.actor(Limiter, {
  take({ state, now }) {
    state.tokens = Math.min(SIZE, state.tokens + (now.getTime() - state.filledAt) / REFILL_MS);
    state.filledAt = now.getTime();
    if (state.tokens < 1) return false;
    state.tokens -= 1;
    return true;
  },
});

// A handler may wait for an actor of its own worker, because actors have slots of their own.
const client = new Client();
export const notify = task<string, string>("notify");
worker.on(notify, async (user) => ((await client.actor(Limiter, user).take()) ? "sent" : "dropped"));
