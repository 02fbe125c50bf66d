"""Reads the methods of an actor's class, and builds their messages.

Clients and workers share this description of a class. Each public method becomes a task of the kind `ACTOR.METHOD`, and
a message is a create request for that task in the mailbox of one key.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, TypeAlias, TypeVar, TypeVarTuple, Unpack
from uuid import UUID

from .._options import check_mailbox, check_options
from .._values import Encoded, annotated_types, present
from ..codec.envelope import Codec
from ..task import Options, Request, Task, TaskOptions, child_options

if TYPE_CHECKING:
    from ..steps.api import Steps
    from ..steps.blocking import SyncSteps
    from .actor import Actor

    class _EitherSteps(Steps, SyncSteps):  # type: ignore[misc]
        """Fits the parameter `steps` of both styles."""


A = TypeVar("A")
R = TypeVar("R")
Args = TypeVarTuple("Args")
Function = TypeVar("Function", bound=Callable[..., Any])

MethodOf: TypeAlias = "Callable[[A, *Args], R] | Callable[[A, *Args, _EitherSteps], R]"
"""A method of the actor `A` that takes `Args`, and perhaps `steps`, and returns `R`."""

Key = str | int | UUID

MESSAGE_BYTES_MAX = 192 << 10
"""The largest argument or result of a message."""

MEMBERS = {"at", "ctx", "delete", "forget", "key", "now", "remind", "sync_ctx", "tell"}
"""The names that `Actor` has taken."""

_RESERVED = MEMBERS | {"ask", "submit", "state", "watch", "then"}
"""The names that no method may have. In TypeScript, a handle has the actor's methods beside these members."""

_MARK = "__leasehold_method__"
"""The attribute in which `@method` leaves its options on a function."""


class MethodOptions(TaskOptions, total=False):
    """The options of `method`. They override those of the actor."""

    pure: bool
    """Declares that the method uses no steps and touches nothing but `self`, so that queued messages run in batches.

    Middleware wraps only the first message of a batch. A pure method runs on the event loop, so it must not block.
    """
    holds_key: bool
    """Allows waits for people and topics, during which no other message of the key runs."""


class MessageOptions(Options, total=False):
    """The options of a message to an actor."""

    idempotency_key: Key
    """A second message of this method with this key to this actor is dropped, and has the outcome of the first."""


def method(**options: Unpack[MethodOptions]) -> Callable[[Function], Function]:
    """Gives a method of an actor its options, as in `@method(pure=True)`. Other public methods need no decorator."""
    check_options(options, MethodOptions)

    def mark(function: Function) -> Function:
        setattr(function, _MARK, options)
        return function

    return mark


class Method:
    """One public method of an actor, with its options."""

    def __init__(self, actor: Definition, name: str, function: Callable[..., Any]) -> None:
        self.actor, self.function, self.kind = actor, function, f"{actor.name}.{name}"
        own = getattr(function, _MARK, {})
        self.options = {**actor.options, **own}
        if "tags" in own:
            self.options["tags"] = {**actor.options.get("tags", {}), **own["tags"]}
        self.is_pure, self.holds_key = self.options.pop("pure", False), self.options.pop("holds_key", False)
        parameters = list(inspect.signature(function).parameters.values())[1:]
        takes_steps = bool(parameters) and parameters[-1].name == "steps"
        arguments = parameters[: len(parameters) - takes_steps]
        self.argument = arguments[0] if arguments else None
        if name in _RESERVED:
            raise TypeError(f"{self.kind}: the name {name!r} is reserved on actors; rename the method")
        if len(arguments) > 1 or any(one.kind > one.POSITIONAL_OR_KEYWORD or one.name == "ctx" for one in arguments):
            remedy = "put several values into one model, use self.ctx, or begin a helper's name with an underscore"
            raise TypeError(
                f"{self.kind}: an actor method takes at most one argument, optionally followed by steps; {remedy}"
            )
        if self.is_pure and takes_steps:
            raise TypeError(
                f"{self.kind}: a pure method cannot use steps; remove the steps parameter or the pure option"
            )
        self.untyped: Task[Any, Any] = Task(self.kind, **self.options)
        """The method's task without types, for use before its annotations can be resolved."""

    @cached_property
    def task(self) -> Task[Any, Any]:
        """Has the annotated types. They are read at the first use, because they may be defined after the class."""
        types = annotated_types(self.function, self.argument, {self.actor.model.__name__: self.actor.model})
        if bytes in types:
            raise TypeError(
                f"{self.kind}: arguments and results must be JSON; encode bytes as a string, or pass a reference"
            )
        return Task(self.kind, *types, **self.options)

    @property
    def has_default(self) -> bool:
        return self.argument is not None and self.argument.default is not inspect.Parameter.empty

    def payload(self, arguments: Sequence[Any]) -> Any:
        """Returns the payload for a call's arguments: the one argument, its default, or `None`."""
        if self.argument and self.has_default and not arguments:
            return self.argument.default
        if len(arguments) != bool(self.argument):
            raise TypeError(f"{self.kind} takes {'one' if self.argument else 'no'} argument, not {len(arguments)}")
        return next(iter(arguments), None)


class Definition:
    """An actor's class as the SDK sees it. `schema` is the version number of its state."""

    def __init__(self, model: type[Actor], name: str, schema: int, options: Mapping[str, Any]) -> None:
        check_mailbox(name, "key", is_actor=True)
        if type(schema) is not int or not 1 <= schema < 2**32:
            raise ValueError(f"schema must be a positive integer, got {schema!r}")
        self.model, self.name, self.schema, self.options = model, name, schema, check_options(options, MethodOptions)
        for field, info in model.model_fields.items():
            if field in MEMBERS:
                raise TypeError(f"{name}: the name {field!r} is reserved on actors; rename the field")
            if info.is_required():
                raise TypeError(f"{name}: the field {field!r} needs a default, which is its value in a new actor")
        if inspect.isfunction(inspect.getattr_static(model, "migrate")):
            raise TypeError(f"{name}: migrate runs before the state is loaded; declare it with @classmethod")
        self.methods = {name: Method(self, name, function) for name, function in _public_functions(model).items()}

    @staticmethod
    def of(model: object) -> Definition:
        definition: Definition | None = vars(model).get("__leasehold_actor__") if isinstance(model, type) else None
        if not definition:
            raise TypeError(f'{model!r} is not an actor class; declare one like class Cart(Actor, name="cart")')
        return definition

    @property
    def lane(self) -> str:
        """The default lane, which keeps the `NAMESPACE:` of the name."""
        return actors_lane(self.name)

    def find(self, given: object) -> Method:
        """Returns the method for a name or a function. A base class's function finds the method that overrides it."""
        function = getattr(given, "__func__", given)
        for name, found in self.methods.items():
            if given == name or any(vars(base).get(name, self) is function for base in self.model.__mro__):
                return found
        shown = getattr(given, "__qualname__", given)
        raise TypeError(
            f"{shown!r} is not a method of the actor {self.name!r}; its methods are {', '.join(self.methods)}"
        )


def actors_lane(name: str) -> str:
    return f"{name[: name.find(':') + 1]}leasehold.actors"


def _public_functions(model: type[Actor]) -> dict[str, Callable[..., Any]]:
    """Returns the methods that are messages: the public ones, except Pydantic's own, validators and serializers."""
    marks = model.__pydantic_decorators__
    hooks = {*marks.field_validators, *marks.model_validators, *marks.field_serializers, *marks.model_serializers}
    own = [base for base in model.__mro__ if not base.__module__.startswith(("pydantic.", "leasehold."))]
    members = {name: member for base in reversed(own) for name, member in vars(base).items()}
    return {
        name: member
        for name, member in members.items()
        if inspect.isfunction(member) and not name.startswith(("_", "model_")) and name not in hooks
    }


@dataclass(frozen=True, init=False)
class Address(Generic[A]):
    """One actor, as `Cart.at(key)` returns it. With a name as text, methods are text and values plain JSON."""

    name: str
    """The name in the actor's declaration, such as `cart`."""
    key: str
    """Selects one actor of that name. It has 1 to 256 bytes."""

    def __init__(self, actor: type[A] | str, key: Key) -> None:
        self._definition: Definition | None
        definition = None if isinstance(actor, str) else Definition.of(actor)
        if not isinstance(key, Key):
            raise TypeError(f"an actor key must be a string, an integer or a UUID, got {type(key).__name__}")
        vars(self).update(name=definition.name if definition else actor, key=str(key), _definition=definition)
        check_mailbox(self.name, self.key, is_actor=True)

    def __str__(self) -> str:
        return f"{self.name}/{self.key}"

    def _call(self, method: object, arguments: Sequence[Any]) -> tuple[Task[Any, Any], Any]:
        """Returns the task of a method, and its payload."""
        if self._definition:
            found = self._definition.find(method)
            return found.task, found.payload(arguments)
        if not isinstance(method, str) or len(arguments) > 1:
            raise TypeError(
                f"the actor {self.name!r} was given by name, "
                "so pass the method name as a string and at most one argument"
            )
        return Task(f"{self.name}.{method}"), next(iter(arguments), None)

    def _message(
        self, codec: Codec, method: object, arguments: Sequence[Any], options: Mapping[str, Any], known: Any = Options
    ) -> Request:
        """Builds the create request of a message. `known` is the `TypedDict` of the options that are allowed."""
        request = posted(codec, Request.of(*self._call(method, arguments), child_options(options), known))
        if not (arguments or self._definition):  # The method's own default applies.
            request = replace(request, payload=Encoded(b""))
        merged = request.options
        for name in merged.keys() & {"ordered_by", "mailbox", "spread"}:
            raise TypeError(f"an actor message does not accept {name!r}: it is always queued in the actor's mailbox")
        if "group" in merged:
            raise TypeError(
                "an actor message does not accept group=, because other callers share the actor; remove the option"
            )
        if not request.payload.is_json:
            raise TypeError(f"the argument of {request.task.kind} cannot be bytes; send a JSON value")
        mailbox = present(name=self.name, key=self.key, actor=True, on_failure=merged.get("on_failure"))
        return replace(request, options=merged | {"policy": {**merged.get("policy", {}), "mailbox": mailbox}})

    def _posted(self, codec: Codec, method: object, arguments: Sequence[Any], options: Mapping[str, Any]) -> Request:
        """Returns the message of a step or a method, which carries its idempotency key in its mailbox."""
        request = self._message(codec, method, arguments, options, MessageOptions)
        if (key := request.options.pop("idempotency_key", None)) is not None:
            if not str(key):
                raise ValueError("idempotency_key must not be empty")
            request.options["policy"]["mailbox"]["idempotency_key"] = str(key)
        return request


def posted(codec: Codec, request: Request) -> Request:
    """Returns the request, unless its payload is too large for a message that travels between partitions."""
    if (size := codec._size(len(request.payload.data))) > MESSAGE_BYTES_MAX:
        fault = f"the argument of {request.task.kind} is {size} bytes, but the limit is {MESSAGE_BYTES_MAX}"
        raise ValueError(f"payload_too_large: {fault}; store it elsewhere and pass a reference")
    return request
