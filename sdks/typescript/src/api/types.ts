// Gives short names to the types that the build generates from docs/openapi.json, so that each call of the HTTP API is
// type-checked.
import type { routes } from "./operations.js";
import type { components, operations } from "./schema.js";

/** The requests and answers of the HTTP API, by name. */
export type Wire = components["schemas"];

/** The name of an operation that takes and returns JSON. */
export type Operation = keyof typeof routes & keyof operations;

/** `T`, or `unknown` if the operation has no such part, so that it leaves an intersection unchanged. */
type Members<T> = [NonNullable<T>] extends [never] ? unknown : NonNullable<T>;

type JsonOf<T> = T extends { content: { "application/json": infer Body } } ? Body : undefined;

/** The parameters of an operation's path and query, and the members of its body, in one object. */
export type Arguments<Name extends Operation> = Members<operations[Name]["parameters"]["path"]> &
  Members<operations[Name]["parameters"]["query"]> &
  Members<JsonOf<NonNullable<operations[Name]["requestBody"]>>> &
  object;

/** The body of an operation's response, as `client.call` returns it. */
export type Answer<Name extends Operation> = JsonOf<operations[Name]["responses"][keyof operations[Name]["responses"]]>;
