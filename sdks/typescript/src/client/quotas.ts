// Turns the options of a quota policy into the arguments of its operations.
//
// For the server, a limit of 0 means no limit. A quota's *total* applies to all its keys together.
import { type Duration, toMs } from "../core/time.js";
import { refuseUnknown } from "../core/errors.js";
import { limitId } from "../core/names.js";

/** The terms of `client.putQuota` and `client.createQuota`. All but `total` apply to each `quotaKey` alone. */
export interface QuotaOptions {
  /** The most executions that run at once. */
  concurrency?: number;
  /** The rate limit: at most `limit` starts within `per`, which counts in whole seconds. */
  rate?: { limit: number; per: Duration };
  /** The same limits over all keys together. Keys that wait for them take turns. */
  total?: Pick<QuotaOptions, "concurrency" | "rate">;
}

/** Returns the arguments of a create. It leaves out a total that is not given, because the server warns of a 0. */
export function quotaTerms(id: string, { concurrency, rate, total = {}, ...rest }: QuotaOptions) {
  refuseUnknown(rest, "A quota");
  if (typeof total !== "object")
    throw new TypeError("The total of a quota must be an object, such as { concurrency: 20 }.");
  const { concurrency: totalConcurrency, rate: totalRate, ...restOfTotal } = total;
  refuseUnknown(restOfTotal, "The total of a quota");
  if ([concurrency, rate?.limit, totalConcurrency, totalRate?.limit].includes(0)) {
    throw new RangeError(
      `A limit of the quota ${id} is 0, but must be at least 1; ` +
        "leave it out for no limit, or run `leasehold quota stop` to block all work.",
    );
  }
  return {
    quota_policy_id: limitId(id, "quota"),
    max_concurrent: concurrency ?? 0,
    max_requests_per_window: rate?.limit ?? 0,
    window_seconds: rate && toMs(rate.per, "rate.per") / 1000,
    total_max_concurrent: totalConcurrency,
    total_max_requests_per_window: totalRate?.limit,
    total_window_seconds: totalRate?.limit ? toMs(totalRate.per, "total.rate.per") / 1000 : undefined,
  };
}

/** Returns the arguments of an update. The server keeps a limit that is left out, so a missing total is sent as 0. */
export function quotaUpdate(id: string, options: QuotaOptions) {
  const { total_max_concurrent = 0, total_max_requests_per_window = 0, ...terms } = quotaTerms(id, options);
  return { ...terms, total_max_concurrent, total_max_requests_per_window };
}
