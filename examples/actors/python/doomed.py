"""The worker for tests. `doomed.py KIND N` kills itself once that handler has returned N times, or in `the model`."""

import os
import signal
import sys
from contextlib import contextmanager
from itertools import count

from leasehold import AsyncClient

import mocks
from work import worker

returns, model = count(1), mocks.model


@worker.use
@contextmanager
def die(ctx):
    async def cut_short(history, on_token):
        await on_token("Half an ans")
        await anext(AsyncClient().execution(ctx.id).follow())
        os.kill(os.getpid(), signal.SIGKILL)

    mocks.model = cut_short if sys.argv[1] == "the model" else model
    yield
    if ctx.kind == sys.argv[1] and next(returns) == int(sys.argv[2]):
        os.kill(os.getpid(), signal.SIGKILL)


worker.run()
