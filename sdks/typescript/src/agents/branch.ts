// Identifies the *branch* of a handler that starts an agent: its index in a surrounding `Promise.all`. Parallel
// branches may reach their agents in another order after a resume, but their indexes stay the same. So the index helps
// to match each agent to its stored steps.

/**
 * Returns the caller's index in each `Promise.all`, `allSettled` or `any` that awaits it.
 *
 * V8 finds those by following the promises that wait for this function. There is no result outside such a call, in
 * another engine, or if a promise on the way has several consumers or is resolved by a callback.
 */
export async function currentBranch(): Promise<string | undefined> {
  // An async stack trace shows only callers that already await this call. Two microtasks give them time to do so,
  // including those that return a promise from an async function.
  await Promise.resolve().then();

  // eslint-disable-next-line @typescript-eslint/unbound-method -- It is only put back.
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Reflect.set(Error, "stackTraceLimit", Infinity);
    Reflect.set(Error, "prepareStackTrace", (_: Error, sites: NodeJS.CallSite[]) => sites);
    const sites: unknown = new Error().stack;
    if (!Array.isArray(sites)) return undefined;

    const indexes = (sites as Partial<NodeJS.CallSite>[]).flatMap((site) => site.getPromiseIndex?.() ?? []);
    return indexes.reverse().join(".") || undefined;
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  }
}
