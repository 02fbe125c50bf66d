"""Holds each program to its promises, across kills of its worker and its server."""

import asyncio
from datetime import timedelta
from itertools import permutations
from pathlib import Path

import pytest
from leasehold import ExecutionFailed

import mocks
from batcher import Batcher
from cart import Cart
from chat import Chat, listen
from wallet import Transfer, Wallet
from webhooks import Event, paid, publish, refunded
from work import worker


def cents(world, *keys):
    return [world.client.actor(Wallet, key).state().cents for key in keys]


def test_a_cart_counts_each_add_once_and_refunds_a_payment_that_does_not_end_well(world):
    world.set_state(Wallet.at("ann"), Wallet(cents=100))
    adds = [world.client.actor(Cart, "ann").submit(Cart.add, item).id for item in ("tea", "cup", "tea")]
    world.crash("cart.add", 2)
    world.start(worker)
    cart = world.client.actor(Cart, "ann")
    assert [world.client.execution(id).result() for id in adds] == [1, 2, 3]

    mocks.down.add("parcels")
    payment = cart.submit(Cart.pay, on_failure="pause")  # Its step is retried for as long as this test needs.
    world.advance()
    assert cents(world, "ann") == [89]
    payment.cancel()
    assert (cart.ask(Cart.add, "piano"), cents(world, "ann")) == (4, [100])
    with pytest.raises(ExecutionFailed, match="fits no parcel"):
        cart.ask(Cart.pay)
    assert (cart.ask(Cart.add, "moon"), cents(world, "ann")) == (5, [100])
    with pytest.raises(ExecutionFailed, match="KeyError: 'moon'"):
        cart.ask(Cart.pay)
    assert len(cart.state().items) == 5

    world.advance(timedelta(days=1, seconds=1))
    mocks.down.clear()
    assert cart.ask(Cart.add, "tea") == 1
    cart.ask(Cart.pay)
    assert (cart.state(), cents(world, "ann")) == (Cart(), [97])


def test_the_cart_has_at_most_20_lines_with_its_caller():
    assert len(list(filter(None, Path(__file__).with_name("cart.py").read_text().splitlines()))) <= 20


def test_transfers_keep_their_sum(world):
    for key in "abcde":
        world.set_state(Wallet.at(key), Wallet(cents=100, is_closed=key == "c"))
    for _ in range(3):
        world.client.actor(Wallet, "a").tell(Wallet.transfer, Transfer("b", 40))  # The third is rejected.
    world.crash("wallet.credit")
    offer = world.client.actor(Wallet, "d").submit(Wallet.offer, Transfer("e", 7))
    world.crash("wallet.offer")
    assert cents(world, "d", "e") == [100, 107]
    world.client.execution(offer.id).cancel()
    world.start(worker)
    with pytest.raises(ExecutionFailed, match="c is closed"):
        world.client.actor(Wallet, "a").ask(Wallet.offer, Transfer("c", 5))
    world.advance()
    assert cents(world, *"abcde") == [20, 180, 100, 100, 100]

    def buggy(self, order):
        self.transfer(order)
        raise ValueError("a bug")

    world.stub(Wallet.transfer, buggy)
    with pytest.raises(ExecutionFailed, match="a bug"):
        world.client.actor(Wallet, "a").ask(Wallet.transfer, Transfer("b", 5))
    world.advance()
    assert cents(world, "a", "b") == [20, 180]


def test_of_two_opposite_offers_one_fails_whole(leasehold):
    for key in "ab":
        leasehold.set_state(Wallet.at(key), Wallet(cents=100))
    offers = [leasehold.client.actor(Wallet, key).submit(Wallet.offer, Transfer(to, 5)) for key, to in ("ab", "ba")]
    leasehold.start(worker)
    (lost,) = [offer for offer in offers if offer.wait() != "completed"]
    with pytest.raises(ExecutionFailed) as failed:
        lost.result()
    assert (failed.value.category, sorted(cents(leasehold, "a", "b"))) == ("deadlock", [95, 105])


def test_told_offers_in_cycles_all_run(leasehold):
    keys = "abcde"
    for key in keys:
        leasehold.set_state(Wallet.at(key), Wallet(cents=100))
    for key, to in permutations(keys, 2):
        leasehold.client.actor(Wallet, key).tell(Wallet.offer, Transfer(to, 1 + keys.index(key)))
    leasehold.start(worker)
    leasehold.advance(60)
    assert cents(leasehold, *keys) == [110, 105, 100, 95, 90]


def test_a_chat_keeps_its_turns_apart_and_buys_a_stored_reply_once(world, caplog):
    turns = [world.client.actor(Chat, "ann").submit(Chat.say, text).id for text in ("Hi", "Why?")]
    world.crash("the model")
    world.crash("chat.say")
    world.start(worker)
    assert [listen(world.client.execution(id)) for id in turns] == ["I have read 1", "I have read 3"]
    chat = world.client.actor(Chat, "ann")
    assert chat.state().history == ["Hi", "I have read 1", "Why?", "I have read 3"]
    assert mocks.calls("model") == ["Hi", "Why?"]

    world.set_state(Chat.at("ann"), Chat(history=["x" * 990_000]))
    chat.ask(Chat.say, "More")
    assert "split the state across more actor keys" in caplog.text
    with pytest.raises(ExecutionFailed, match="its largest field is history"):
        chat.ask(Chat.say, "x" * 10_000)
    assert len(chat.state().history) == 3


def test_a_batcher_writes_each_item_once_in_order_and_in_time(world):
    async def flood():
        batcher = world.async_client.actor(Batcher, "log")
        await asyncio.gather(*(batcher.tell(Batcher.append, item) for item in range(200)))

    def batches():
        return list(dict(mocks.calls("warehouse")).values())

    asyncio.run(flood())
    world.crash("batcher.flush")
    world.start(worker)
    world.advance()
    assert batches() == [list(range(100)), list(range(100, 200))]

    batcher = world.client.actor(Batcher, "log")
    for item in 200, 201:
        batcher.tell(Batcher.append, item)
        world.advance(3)
    assert batches()[2][0] == 200

    world.advance(5)
    mocks.down.add("warehouse")
    batcher.tell(Batcher.append, 202)
    world.advance(60)
    assert batcher.state().items == [202]
    mocks.down.clear()
    world.advance(600)
    assert [item for batch in batches() for item in batch] == list(range(203))


def test_a_batcher_writes_large_items_before_they_fill_its_state(world):
    items = [str(number).zfill(20_000) for number in range(60)]
    for item in items:
        world.client.actor(Batcher, "log").tell(Batcher.append, item)
    world.start(worker)
    world.advance(6)
    assert [item for _, batch in mocks.calls("warehouse") for item in batch] == items


def test_webhooks_keep_their_order_and_a_failing_one_holds_up_only_its_account(world):
    for kind, number in (paid, 1), (refunded, 2), (paid, 13), (paid, 3):
        publish(world.client, kind, Event("acme", number))
    world.crash("hook.refunded")
    mocks.down.add("globex")
    for number in 1, 2:
        publish(world.client, paid, Event("globex", number))
    world.start(worker)
    world.advance(timedelta(minutes=11))
    assert mocks.calls("acme") == ["hook.paid 1", "hook.refunded 2", "hook.refunded 2", "hook.paid 13", "hook.paid 3"]
    (stuck,) = world.client.call("list_actors", stuck=True)["items"]
    assert (stuck["key"], stuck["count"]) == ("globex", 2)

    mocks.down.clear()
    world.advance(timedelta(minutes=11))
    assert mocks.calls("globex") == ["hook.paid 1", "hook.paid 2"]
