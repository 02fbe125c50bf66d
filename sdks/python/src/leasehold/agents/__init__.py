"""Adapters that make the agents of other libraries durable. Each needs the extra of its name.

## Streaming

The worker streams a response's first word immediately, and then sends a batch every 80 ms. If the agent checks the
model's output, the stream receives only the final output, if it is text. In Pydantic AI, checks are output validators,
output functions that take the text, and any hook that runs after or around a model request, the output or the agent
run. With a capability that filters the event stream, nothing is streamed. In the OpenAI Agents SDK, checks are output
guardrails.

A provider's stream that ends without a finish reason or usage may be incomplete. The adapter then repeats the call
without streaming, and you pay for both calls.

## Changes to the context

Context changes are saved in the store, so turn on encryption if they contain secrets. If a tool fails or is
interrupted, the adapter reverts its context changes before retrying it. If the adapter cannot restore the context, the
agent fails with the error category `step_refused`.

* Do not put anything in the context that several executions share, such as a global counter. A retried tool may change
  that state twice, and a resume does not restore a value that another execution has changed.
* Add connections and other unserializable values to the context in the handler, not in a tool.
* Load the initial context in a step if it comes from data that can change.
* Write parallel tools as `async def` and change the context after the last `await`, or run the tools one at a time.
  Otherwise a retried tool could apply `total += price` twice, or overwrite another tool's change.
* In an actor method, the context can be a field of the actor's state, as in `agent.run(text, deps=self.cart)`. Tools
  can then change only that field of the state.

## An agent inside a tool

In the OpenAI Agents SDK, make the inner agent durable too, so that each of its tools gets its own idempotency key. An
inner agent counts against the budget only if it is durable. If you loop over a list, load it in a step so that it stays
the same.

## Budgets and approvals

Input and output tokens count against the budget's `tokens` dimension, except those of an interrupted model call. If a
response takes the budget over its limit, the agent still uses it, because you have already paid for it. After
`budget_exceeded`, replaying the execution continues from that call. Prefer `stop_work="suspend"` in an actor, where the
failure would block later messages. When a budget suspends the execution, parallel calls in progress are cancelled and
run again later.

If several calls need approval, the agent requests the approvals one at a time. The tool receives exactly the arguments
that the approver saw. An actor method that waits for approval needs the `holds_key` option. Approvers see the tool's
name and up to 4,096 bytes of its arguments. To show your own text instead, set `subject` on the wait that you pass as
`approval`. That text is never encrypted, so with encryption you must set `subject` or `show_arguments`. Until you do,
the execution parks before it asks for approval.

## Retries

A model call's retries respect `Retry-After`, and free the worker slot while they wait. A rejected request, a used-up
quota at the provider or a prompt that is too long fails immediately, with a category such as `model_error:400`. The
task's step defaults also apply to model and tool calls. A `retries` value there replaces the 15 retries of model calls.
You can catch the final error of a model call or a tool as `StepFailed` or as its own class, such as `BadRequestError`.

In a tool, `Transient` retries the step, `Delay` postpones it, and an exceeded budget fails it. The model does not see
those errors. In Pydantic AI, `ModelRetry` and `ToolFailed` go to the model. In the OpenAI Agents SDK with
`failure_error_function=None`, a failing tool is retried, and then fails with a `UserError`.

## Other libraries

To write another adapter, use `Steps.current()`, `Step.current()` and `Context.current()`. A pure actor method has no
current context.
"""

from ._runs import named

__all__ = ["named"]
