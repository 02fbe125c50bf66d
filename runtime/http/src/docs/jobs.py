# Appended to worker.py: handlers for its test.
# Each run prints its id. A `long` one lasts until the test writes a line to standard input.

LEASE_MS = int(os.environ["LEASE_MS"])
reading = threading.Lock()


def job(payload, task):
    kind = task["execution_kind"]
    os.write(1, f"{task['execution_id']}\n".encode())
    if kind == "long":
        with reading:
            sys.stdin.readline()
    if kind == "raises":
        raise ValueError("\0\udc80" + "x" * 200_000)
    return {"huge": "x" * (2 << 20), "large": "x" * (512 << 10), "opaque": {1, 2}}.get(kind, payload)


HANDLERS = dict.fromkeys(["plain", "long", "raises", "huge", "large", "opaque"], job)
main()
