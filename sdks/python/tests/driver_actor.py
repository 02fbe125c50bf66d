"""The actor of driver.py, whose methods interpret their argument, and a client's calls to it."""

import asyncio
from typing import Any

from driver_handler import IS_ASYNC, Count, Interpreter, braced, done, options_of, span, styled
from pydantic import Field

from leasehold import Actor, Address, Permanent, method


def define(start):
    class List(Actor, name="list", schema=start["version"]):
        items: list[Any] = Field(default_factory=list)

        @classmethod
        def migrate(cls, schema, state):
            return state | {"items": [*state["items"], f"from {schema}"]}

        @method(pure=True)
        @styled
        async def pure(self, lines):
            return await interpret(start, self, lines)

        @styled
        async def plain(self, lines):
            return await interpret(start, self, lines)

        @styled
        async def back(self, lines):
            return await interpret(start, self, [inner for line in lines for inner in line.get("back", [])])

        @styled
        async def stepped(self, lines, steps):
            return await interpret(start, self, lines, steps)

        @method(holds_key=True)
        @styled
        async def holding(self, lines, steps):
            return await interpret(start, self, lines, steps)

    return List


def define_older(start):
    """Returns a version whose method `plain` takes another type, or does not exist yet."""

    class List(Actor, name="list"):
        items: list[Any] = Field(default_factory=list)

        def other(self):
            pass

        if start["handlers"] == "with_an_older_payload":

            def plain(self, payload: Count):
                pass

    return List


async def interpret(start, me, lines, steps=None):
    values = []
    for line in lines:
        to = line.get("method", "plain")
        match line:
            case {"push": item}:
                me.items.append(item)
            case {"push_bytes": count}:
                me.items.append("x" * count)
            case {"push_in": name}:
                await done(steps.run(name, lambda _step, name=name: me.items.append(name)))
            case {"read": what}:
                values.append({"items": list(me.items), "key": me.key, "now": round(me.now.timestamp() * 1000)}[what])
            case {"raise": how}:
                raise (Permanent if how == "refuses" else RuntimeError)(f"it {how}")
            case {"post": key}:
                pad = [{"back": "x" * line["pad_bytes"]}] if "pad_bytes" in line else []
                me.tell(Address("list", key), to, line["do"] + pad)
            case {"by_now": effect, "then": arms}:
                interpreter, now = Interpreter(start, me.ctx), round(me.now.timestamp() * 1000)
                await interpreter.ask(effect=effect, now=now, attempt=me.ctx.attempt)
                values += await interpreter.lines(arms[now % 2], steps)
            case {"remind": name}:
                when = {word.removesuffix("_ms"): span(ms) for word, ms in line.items() if word.endswith("_ms")}
                me.remind(name, to, line["do"], **when)
            case {"forget": name}:
                me.forget(name)
            case {"delete": _}:
                me.delete()
            case {"back": _}:
                pass
            case _:
                values += await Interpreter(start, me.ctx).lines([line], steps)
    return values


List = define({"version": 1})


async def serve(client, call):
    actor, to = client.actor(List, call["actor"]), call.get("method", "plain")
    match call["call"]:
        case "submit" if call.get("tell"):
            key = {name: call[name] for name in ["idempotency_key"] if name in call}
            return braced(await done(actor.tell(to, call["payload"], **key)))
        case "submit":
            sent = client.actor("list", call["actor"]).submit(to, call["payload"], **options_of(call))
            return braced((await done(sent)).id)
        case "submit_many":
            tells = [actor.tell(to, lines) for lines in call["payloads"]]
            return [braced(id) for id in (await asyncio.gather(*tells) if IS_ASYNC else tells)]
        case "ask":
            return await done(actor.ask(to, call["payload"], timeout=span(call["timeout_ms"])))
        case "state":
            return (await done(actor.state())).items
        case "watch" if IS_ASYNC:
            return await anext(
                seen.state.items async for seen in actor.watch() if len(seen.state.items) >= call["until"]
            )
        case "watch":
            return next(seen.state.items for seen in actor.watch() if len(seen.state.items) >= call["until"])
        case unknown:
            raise ValueError(f"the driver does not know {unknown} for an actor")
