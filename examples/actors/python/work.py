"""The worker of all programs in this folder."""

from leasehold import Worker

from batcher import Batcher
from cart import Cart
from chat import Chat
from wallet import Wallet
from webhooks import deliver, paid, refunded

worker = Worker("actors")
for actor in Batcher, Cart, Chat, Wallet:
    worker.actor(actor)
for kind in paid, refunded:
    worker.on(kind)(deliver)
