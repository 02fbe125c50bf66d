// The pause in renewals around a timeout of an hour, with a lease of 30 s and an injected clock.
import { expect, test } from "vitest";
import { type Assignment, type Host, Lease } from "../src/worker/lease.js";
import { Delivery } from "../src/worker/start.js";
import { clock } from "./rig.js";

const CLAIMED_AT = 1_700_000_000_000;
const TIMEOUT_AT = CLAIMED_AT + 3_600_000;
const TASK = {
  execution_id: "a",
  lease_ttl_ms: 30_000,
  lease_expires_at: CLAIMED_AT + 30_000,
  terms: { attempt_timeout_at: TIMEOUT_AT, timeout_allows_prefetch: true },
} as Assignment;

test.each([
  { cause: "a delay within a long poll", fits: true, from: -3000, until: 0 },
  { cause: "a slow response", transitMs: 3000, waitedMs: 200, fits: true, from: -6000, until: 200 },
  { cause: "an outage", unreadMs: 120_000, fits: false, from: -14_000, until: 0 },
  { cause: "a very slow response", transitMs: 20_000, fits: false, from: -14_000, until: 0 },
  { cause: "a long wait", waitedMs: 60_000, fits: false, from: -3000, until: 12_000 },
])("the pause for $cause lasts at most half of the lease", ({ unreadMs, transitMs, waitedMs, fits, from, until }) => {
  const time = clock();
  const host = { delayedIds: new Set(), blocks: { measure: () => 0 } } as Host;
  const claim = () => {
    const lease = new Lease(host, TASK, new Delivery(1, unreadMs ?? 0, 0, transitMs), 0);
    time.pass(waitedMs ?? 0);
    return lease;
  };
  expect(claim().start.commit()).toBe(fits);

  const lease = claim();
  expect(lease.start.commit()).toBe(true);
  const renewable = [from - 5, from + 5, until - 5, until + 5].map((ms) => {
    time.pass(TIMEOUT_AT + ms - lease.now());
    return lease.mayRenew;
  });
  expect(renewable).toEqual([true, false, false, true]);
});
