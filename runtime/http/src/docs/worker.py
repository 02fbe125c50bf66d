# A worker that follows the rules of docs/workers.md and nothing else. Its tests show that these rules suffice.
# Each test appends its handlers and calls main(). Applications use an SDK instead.

import base64, http.client, json, logging, os, random, signal, socket, sys
import threading, time, traceback, urllib.error, urllib.request, uuid

SERVER = (os.environ.get("LEASEHOLD_URL") or "http://127.0.0.1:7420").strip().rstrip("/")
TOKEN = os.environ.get("LEASEHOLD_TOKEN", "").strip()
LANES = ["default"]
SLOTS = 4  # tasks that run at once
LEASE_MS = 30_000
RESULT_BYTES_MAX = 1 << 20
LEASE_LOST = {"stale_lease", "lease_expired", "lease_revoked", "execution_not_active", "execution_not_found"}

log = logging.getLogger("worker")
stopping, broken = threading.Event(), threading.Event()


def resize(payload, task):
    """Returns JSON data or bytes. Long work should end early if task["lost"].is_set()."""
    return {"resized": payload}


HANDLERS = {"resize": resize}


class Permanent(Exception):
    """Fails an execution without a retry."""


class Refused(Exception):
    """The server refused a request, and sending it again does not help."""

    def __init__(self, status, body):
        super().__init__(f"{status} {body[:500]!r}")
        self.status = status
        try:
            self.code = json.loads(body)["code"]
        except (ValueError, KeyError, TypeError):  # a proxy's own error page
            self.code = None


def post(path, body, timeout=30, until=threading.Event()):
    """Repeats a request until it is answered. Returns None if `until` is set first."""
    headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {TOKEN}"} if TOKEN else {})}
    request = urllib.request.Request(SERVER + path, json.dumps(body).encode(), headers)
    pause = 0.02
    while True:
        try:
            try:
                with urllib.request.urlopen(request, timeout=timeout) as answer:
                    return json.load(answer)
            except urllib.error.HTTPError as error:
                with error:
                    refusal = Refused(error.code, error.read())
                if refusal.status < 500 and refusal.status not in (408, 429):
                    raise refusal from None
                log.warning("repeating %s: %s", path, refusal)
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            log.warning("repeating %s: %r", path, error)
        if until.wait(random.uniform(pause / 2, pause)):
            return None
        pause = min(pause * 2, 2)


def tell(task, action, body, **options):
    """Makes a call under the task's lease. Returns False if the lease is lost."""
    try:
        post(f"/v1/executions/{task['id']}/{action}", {"handle": task["handle"], **body}, **options)
        return True
    except Refused as refusal:
        if refusal.code not in LEASE_LOST:
            raise
        task["lost"].set()
        return False


def renew(task, reported):
    return tell(task, "renew", {}, timeout=max(LEASE_MS / 6000, 1), until=reported)


def keep_lease(task, reported):
    while not reported.wait(LEASE_MS / 3000) and renew(task, reported):
        pass


def failure(failure_class, reason):
    return "fail", {"failure_class": failure_class, "failure_reason": reason[:100_000]}


def perform(task):
    """Runs the handler. Returns the call that reports its outcome."""
    try:
        handler = HANDLERS.get(task["execution_kind"])
        if handler is None:
            raise Permanent(f"no handler for the kind {task['execution_kind']!r}")
        result = handler(task["payload_json"] if "payload_json" in task else base64.b64decode(task["payload"]), task)
    except Permanent as error:
        return failure("permanent", str(error))
    except Exception as error:
        return failure("transient", f"{error!r}\n{traceback.format_exc()}")
    try:
        data = result if isinstance(result, bytes) else json.dumps(result, allow_nan=False, ensure_ascii=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        return failure("permanent", f"the result is not JSON: {error}")
    if len(data) > RESULT_BYTES_MAX:
        return failure("permanent", f"the result has {len(data)} bytes, at most {RESULT_BYTES_MAX}")
    return "complete", {"result_payload": base64.b64encode(data).decode()}


def report(task, action, body):
    try:
        return tell(task, action, body)
    except Refused as refusal:
        if refusal.status != 413:  # the server or a proxy has a lower limit
            raise
        return tell(task, *failure("permanent", f"{action} with {len(json.dumps(body))} bytes was refused: {refusal}"))


def run(task):
    task["lost"], reported = threading.Event(), threading.Event()
    threading.Thread(target=keep_lease, args=(task, reported), daemon=True).start()
    try:
        # A repeated claim can return a lease that has nearly lapsed, so renew first.
        if not (renew(task, reported) and report(task, *perform(task))):
            log.warning("%s: the lease is lost; the execution has ended or runs elsewhere", task["id"])
    finally:
        reported.set()


def work(instance):
    claim = {"worker_instance_id": instance, "lanes": LANES, "credits": 1, "lease_ttl_ms": LEASE_MS, "max_wait_ms": 5_000}
    try:
        while not stopping.is_set():
            answer = post("/v1/workers/python/poll-tasks", {**claim, "idempotency_key": str(uuid.uuid4())}, until=stopping)
            for task in answer["tasks"] if answer else []:
                run(task)
    except BaseException:  # a wrong token, for example
        log.exception("cannot go on")
        broken.set()
        stopping.set()


def stop(number, _frame):
    signal.signal(number, signal.SIG_DFL)
    stopping.set()
    log.info("stopping after the running tasks")


def main():
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop)
    slots = [threading.Thread(target=work, args=(f"{socket.gethostname()}-{os.getpid()}-{n}",)) for n in range(SLOTS)]
    for slot in slots:
        slot.start()
    while any(slot.is_alive() for slot in slots):
        time.sleep(0.1)  # Python handles signals only while the main thread runs
    sys.exit(1 if broken.is_set() else 0)
