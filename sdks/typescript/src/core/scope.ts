// Passes a value down an asynchronous call without a parameter. A framework may load this package several times, so the
// storage is kept under a global symbol where all copies find it.
import type { AsyncLocalStorage } from "node:async_hooks";
import { builtin } from "./node.js";

/** Returns an `AsyncLocalStorage` that all copies share by its name. Only `run` needs Node. */
export function asyncScope<Value>(name: string) {
  const key = Symbol.for(`leasehold.${name}`);
  const storages = globalThis as Record<symbol, AsyncLocalStorage<Value>>;
  return {
    get: (): Value | undefined => storages[key]?.getStore(),
    run<T>(value: Value, work: () => T): T {
      const storage = (storages[key] ??= new (builtin("node:async_hooks").AsyncLocalStorage)<Value>());
      return storage.run(value, work);
    },
  };
}
