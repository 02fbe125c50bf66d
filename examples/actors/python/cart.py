"""A cart. It is paid from its owner's wallet, and goes away after a day without use."""

from leasehold import Actor, Client, Steps

from mocks import price, ship
from wallet import Wallet


class Cart(Actor, name="cart"):
    items: list[str] = []

    def add(self, item: str) -> int:
        self.items.append(item)
        self.remind("idle", Cart.clear, after=24 * 3600)
        return len(self.items)

    async def pay(self, steps: Steps) -> None:
        await steps.ask("debit", Wallet.at(self.key), Wallet.debit, price(self.items), undo=Wallet.credit)
        await steps.run("ship", lambda step: ship(self.items, step.idempotency_key()))
        self.clear()

    def clear(self) -> None:
        self.delete()


if __name__ == "__main__":
    print(Client().actor(Cart, "ann").ask(Cart.add, "tea"))
