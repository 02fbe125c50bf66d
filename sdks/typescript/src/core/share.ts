// Frameworks such as Next.js load this package more than once, and objects pass between the copies.

/** Lets `instanceof` accept the same class from another copy of this package. A subclass keeps the usual check. */
export function share(Class: { prototype: object }, name: string): void {
  const mark = Symbol.for(`leasehold.${name}`);
  Object.defineProperty(Class.prototype, mark, { value: true });
  Object.defineProperty(Class, Symbol.hasInstance, {
    value(this: unknown, value: unknown) {
      return this === Class ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
