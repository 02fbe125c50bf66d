"""Submits a workflow in each PostgreSQL transaction, until SIGTERM: python inbox.py URL SCHEMA KIND PAYLOAD"""

import itertools
import json
import signal
import sys
import time

import psycopg
from leasehold import Client

url, schema, kind, payload = sys.argv[1:]
signals = []
signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))

with psycopg.connect(url) as connection:
    client = Client()  # A submit within a transaction calls no server.
    for number in itertools.takewhile(lambda _: not signals, itertools.count()):
        run = client.submit(kind, json.loads(payload), within=connection, schema=schema)
        time.sleep(0.5)  # A transaction is open nearly all the time, so the migration meets one.
        if number % 4 == 3:
            connection.rollback()
        else:
            connection.commit()
            print("committed", run.id, flush=True)

print("stopped")
