"""A chat. Its turns never mix, and a reply that is stored is not bought again."""

from leasehold import Actor, Execution, Steps, Transcript

import mocks


class Chat(Actor, name="chat"):
    history: list[str] = []

    async def say(self, text: str, steps: Steps) -> str:
        reply = await steps.run("reply", lambda step: mocks.model([*self.history, text], self.ctx.emit), returns=str)
        self.history += [text, reply]
        return reply


def listen(turn: Execution[str]) -> str:
    """Gathers the tokens of a submitted `say` as they come, and drops half an answer when the step begins anew."""
    return Transcript(turn.follow()).text
