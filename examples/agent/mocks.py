"""Stand-ins for a language model and a mail service."""

from collections.abc import AsyncIterator

TOKENS_MAX = 400

prompts: list[str] = []
outbox: dict[str, tuple[str, str]] = {}


async def model(prompt: str) -> AsyncIterator[str]:
    """Streams the words of its prompt back, one token each."""
    prompts.append(prompt)
    for word in prompt.split()[:TOKENS_MAX]:
        yield f"{word} "


async def mail(to: str, text: str, idempotency_key: str) -> None:
    outbox.setdefault(idempotency_key, (to, text))
