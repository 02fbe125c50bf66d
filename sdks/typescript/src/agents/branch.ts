// Identifies the branch of a handler that starts an agent, whatever the order in which the branches get there.

/**
 * Returns the caller's index in each `Promise.all`, `allSettled` or `any` that awaits it.
 *
 * V8 finds those by following the promises that wait for this function. There is no result outside such a call, in
 * another engine, or if a promise on the way has several consumers or is resolved by a callback.
 */
export async function currentBranch(): Promise<string | undefined> {
  // The callers must be waiting by then, also those that return a promise from an async function.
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
