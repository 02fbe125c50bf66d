"""The base class of a durable actor."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar, Self, Unpack, cast, overload

from pydantic import BaseModel

from .._values import Duration, Json, instant, ms, time_of, wait_ms
from ..task import In, Options, Request, Task, child_options
from .definition import A, Address, Args, Definition, Key, MessageOptions, MethodOf, MethodOptions, posted

if TYPE_CHECKING:
    from ..context import Context, SyncContext
    from .activation import Activation


class ReminderOptions(Options, total=False):
    """One of four times, or `at` with `every`, and the options of the reminder's message."""

    after: Duration
    """Replaces the reminder of this name, as `at` does."""
    at: datetime
    """Sends the message at this time, which needs a zone."""
    within: Duration
    """Keeps an earlier time, so that steady traffic does not put the reminder off."""
    every: Duration
    """Repeats it, from `at` on if that is given. Without `at`, the same period keeps its rhythm."""


_TIMES = {"after": wait_ms, "within": wait_ms, "every": ms}
"""The options of `remind` that are durations, each with its converter."""


class Actor(BaseModel):
    """A Pydantic model whose fields are the state of one key, and whose public methods are its messages.

    Declare it as `class Cart(Actor, name="cart")`, with a `schema` and the options of `method` if it needs them.
    A method's changes, tells and reminders are stored together when it returns, and dropped if it raises.

    A method takes at most one argument, followed by an optional `steps` parameter. Clients can call every public
    method, so start the names of helper methods with `_`.

    Only the model's fields are stored, and each field needs a default. Set dates and times in a method, from
    `self.now` or `self.sent_at`: a default such as `date.today` can change between runs without the SDK noticing.
    """

    __slots__ = ("__activation__",)
    __leasehold_actor__: ClassVar[Definition]

    def __init_subclass__(cls, name: str | None = None, schema: int = 1, **options: Unpack[MethodOptions]) -> None:
        # This only accepts the class keywords. `__pydantic_init_subclass__` uses them, once the fields are known.
        super().__init_subclass__()

    @classmethod
    def __pydantic_init_subclass__(cls, name: str | None = None, **options: Any) -> None:
        if name is not None:
            cls.__leasehold_actor__ = Definition(cls, name, options.pop("schema", 1), options)
        elif options:
            raise TypeError(
                f"{cls.__name__} has actor options but no name; add name=, or remove the options if it is a base class"
            )

    @classmethod
    def at(cls, key: Key) -> Address[Self]:
        """Returns the address of the actor with this key."""
        return Address(cls, key)

    @classmethod
    def migrate(cls, schema: int, state: Json, /) -> Json:
        """Returns a state of a lower schema in the present one. Override it when you raise `schema`."""
        raise NotImplementedError(f"{cls.__name__} has no classmethod migrate(schema, state)")

    @property
    def key(self) -> str:
        """The key of this actor: `"ann"` for `Cart.at("ann")`."""
        return _running(self).address.key

    @property
    def now(self) -> datetime:
        """The server's time at the message's first run. Only a retry after an error without any step renews it."""
        return time_of(_running(self).lease.task["actor"]["now"])

    if TYPE_CHECKING:

        @property
        def sent_at(self) -> datetime:
            """The time at which the server stored the message. It never changes."""

    else:
        # A property would hide the field of a state that has this name.
        def __getattr__(self, name: str) -> Any:
            try:
                return super().__getattr__(name)
            except AttributeError:
                if name != "sent_at" or not hasattr(self, "__activation__"):
                    raise
            return time_of(_running(self).sent_at)

    @property
    def ctx(self) -> Context:
        """The `ctx` of this message. In a plain `def` it blocks, and `sync_ctx` has that type."""
        return cast("Context", _running(self).context())

    @property
    def sync_ctx(self) -> SyncContext:
        """The same as `ctx`, with the blocking type that it has in a plain `def`."""
        return cast("SyncContext", _running(self).context())

    @overload
    def tell(
        self, to: Address[A], method: MethodOf[A, *Args, object], /, *argument: *Args, **options: Unpack[MessageOptions]
    ) -> None: ...
    @overload
    def tell(
        self, to: Address[Any], method: str, argument: Any = ..., /, **options: Unpack[MessageOptions]
    ) -> None: ...
    @overload
    def tell(
        self, method: MethodOf[Self, *Args, object], /, *argument: *Args, **options: Unpack[MessageOptions]
    ) -> None: ...
    @overload
    def tell(self, task: Task[In, Any] | str, payload: In | None = ..., /, **options: Unpack[Options]) -> None: ...
    def tell(self, target: Any, /, *arguments: Any, **options: Any) -> None:  # type: ignore[misc]
        """Sends a message to an address or to this actor, or starts a `Task`, exactly if this method returns."""
        activation = _running(self)
        codec = activation.lease.codec
        if isinstance(target, Task) and len(arguments) <= 1:
            activation.tell(posted(codec, Request.of(target, next(iter(arguments), None), child_options(options))))
        elif isinstance(target, Address) and arguments:
            activation.tell(target._posted(codec, arguments[0], arguments[1:], options), target)
        else:
            activation.tell(activation.address._posted(codec, target, arguments, options), activation.address)

    @overload
    def remind(
        self, name: str, method: MethodOf[Self, *Args, object], /, *argument: *Args, **options: Unpack[ReminderOptions]
    ) -> None: ...
    @overload
    def remind(self, name: str, method: str, argument: Any = ..., /, **options: Unpack[ReminderOptions]) -> None: ...
    def remind(self, name: str, method: Any, /, *arguments: Any, **options: Any) -> None:  # type: ignore[misc]
        """Sends this actor a message `after` a duration, `at` a time, `within` a duration, or `every` period."""
        times = {f"{word}_ms": read(options.pop(word), word) for word, read in _TIMES.items() if word in options}
        if isinstance(options.get("at"), datetime):
            times["at"] = instant(options.pop("at"), "at")
        if len(times) != 1 and times.keys() != {"at", "every_ms"}:
            raise TypeError(
                "remind() needs exactly one of after, within, every (durations) or at (a datetime), "
                "or every together with at"
            )
        activation = _running(self)
        message = activation.address._message(activation.lease.codec, method, arguments, options)
        activation.remind({"name": name, **times}, message)

    def forget(self, name: str) -> None:
        """Removes a reminder, and cancels its waiting message."""
        _running(self).remind({"name": name}, None)

    def delete(self) -> None:
        """Resets the state and forgets all reminders. Unless it changes again, nothing of it stays stored."""
        _running(self).delete()


def _running(actor: Actor) -> Activation:
    """Returns the method call in progress on this instance. Raises for a mere copy of the state."""
    activation: Activation | None = getattr(actor, "__activation__", None)
    if not activation:
        raise RuntimeError(
            f"this {type(actor).__name__} is only a copy of the state, not a running actor; "
            "call the method through client.actor"
        )
    return activation
