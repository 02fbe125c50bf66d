// Warns of a submit that names a quota or a budget which was never created. The server accepts such a submit, and then
// enforces no limit.
import type { Wire } from "../api/types.js";
import { isRefused } from "../core/errors.js";
import { limitId } from "../core/names.js";
import type { Policy } from "../core/task.js";
import type { Link } from "./execution.js";

/**
 * The most ids that a client checks. An application may have a budget for each execution, and each check is a request.
 */
const CHECKS_MAX = 1000;

export class LimitCheck {
  readonly #seen = new Set<string>();

  constructor(private readonly link: Link) {}

  /**
   * Looks each id up once. `given` has the names for the warning. It never throws, because the execution has already
   * been created, and the API key may lack the right to read limits.
   */
  async check({ quota_policy_id, budget_ids }: Wire["ExecutionPolicy"], given: Policy = {}): Promise<void> {
    const { connection } = this.link;
    const options = () => ({ signal: AbortSignal.timeout(2000) });
    if (quota_policy_id && this.#isNew(quota_policy_id)) {
      const [read] = await Promise.allSettled([
        connection.call("read_quota_policy_limits", { quota_policy_id }, options()),
      ]);
      if (read.status === "fulfilled" && !read.value.policy)
        this.#warn(`quota ${given.quota ?? quota_policy_id}`, "createQuota");
    }
    for (const budget_id of budget_ids?.filter((id) => this.#isNew(id)) ?? []) {
      await connection.call("get_budget_status", { budget_id }, options()).catch((error: unknown) => {
        const name = given.budgets?.find((name) => limitId(name, "budget") === budget_id);
        if (isRefused(error, "budget_not_found")) this.#warn(`budget ${name ?? budget_id}`, "createBudget");
      });
    }
  }

  #isNew(id: string): boolean {
    if (this.#seen.size >= CHECKS_MAX || this.#seen.has(id)) return false;
    this.#seen.add(id);
    return true;
  }

  #warn(subject: string, remedy: string): void {
    this.link.logger.warn(`The ${subject} does not exist, so no limit is enforced; call ${remedy} first.`);
  }
}
