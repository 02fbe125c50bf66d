"""Wallets, whose sum no crash, bug or cancellation of a transfer changes."""

from dataclasses import dataclass

from leasehold import Actor, Permanent, Steps, method
from pydantic import NonNegativeInt as Cents


@dataclass
class Transfer:
    to: str
    cents: Cents


class Wallet(Actor, name="wallet"):
    cents: int = 0
    is_closed: bool = False

    @method(pure=True)
    def debit(self, cents: Cents) -> None:
        if cents > self.cents:
            raise Permanent(f"{self.key} has only {self.cents} cents", category="no_funds")
        self.cents -= cents

    @method(pure=True)
    def credit(self, cents: Cents) -> None:
        self.cents += cents

    @method(pure=True)
    def transfer(self, order: Transfer) -> None:
        """The tell is stored with the debit. That is enough, because `credit` never rejects."""
        self.debit(order.cents)
        self.tell(Wallet.at(order.to), Wallet.credit, order.cents)

    async def offer(self, order: Transfer, steps: Steps) -> None:
        """A credit that may be rejected needs the ask, whose failure drops the debit."""
        self.debit(order.cents)
        await steps.ask("credit", Wallet.at(order.to), Wallet.accept, order.cents, undo=Wallet.take_back)

    def accept(self, cents: Cents) -> None:
        if self.is_closed:
            raise Permanent(f"{self.key} is closed", category="closed")
        self.credit(cents)

    def take_back(self, cents: Cents) -> None:
        """An undo must not reject, so this one may overdraw."""
        self.cents -= cents
