"""Submits executions inside the application's own database transaction, for `submit(..., within=connection)`.

If the application and the engine share a PostgreSQL or SQLite database, the SDK inserts each submit into the engine's
inbox table. The task then exists exactly if the application's transaction commits.

No server takes part, so this module chooses the partition and encodes the row as the engine would. The engine could
reject a row only after the commit, when nobody is left to tell, so `check` repeats its validation.
"""

from __future__ import annotations

import binascii
import hashlib
import os
import re
import secrets
import time
from typing import Any
from uuid import UUID

from . import _django
from ._options import mailbox_of
from ._sql import Sql
from ._values import Json, dumps
from .task import Request, hook_of

ELSEWHERE = "submit after the commit instead, for example with Django's transaction.on_commit"

LANE = r"[ -~]{1,64}"
"""The pattern of a valid lane name."""


async def create(connection: Any, schema: str | None, requests: list[Request], bodies: list[Json]) -> list[str]:
    """Inserts one row for each request, and returns the executions' ids. Nothing is inserted unless all are valid."""
    for request, body in zip(requests, bodies, strict=True):
        check(request, body, len(request.payload.data))

    sql = Sql(connection)
    if sql.dialect not in ("postgresql", "sqlite"):
        raise ValueError(
            f"within= needs the PostgreSQL or SQLite database that Leasehold uses, not {sql.dialect}; {ELSEWHERE}"
        )
    if not re.fullmatch(r"\w{1,63}", schema := schema or "leasehold", re.ASCII):
        raise ValueError(f"invalid schema name {schema!r}; use 1 to 63 ASCII letters, digits or underscores")

    if _django.kit and hasattr(connection, "on_commit"):
        return _django.kit._submit_within(connection, requests, bodies)

    prefix = f'"{schema}".' if sql.dialect == "postgresql" else ""
    if not prefix:
        await _lock(sql)
    if not (await sql.has_table(f"{prefix}inbox") and await sql.has_table(f"{prefix}meta")):
        place = f"in the schema {schema}" if prefix else "in this database file"
        raise ValueError(f"cannot find Leasehold's tables {place}; connect to the server's database, or {ELSEWHERE}")
    if not prefix:
        # The server runs the checkpoints. Before SQLite 3.51.3, one of ours could corrupt the file while it writes.
        await sql.rows("PRAGMA wal_autocheckpoint = 0")

    ((count,),) = await sql.rows(f"SELECT flow_partitions FROM {prefix}meta")
    ids = []
    for request, body in zip(requests, bodies, strict=True):
        id, partition = uuid7(), choose_partition(body, count)
        policy = dumps(body["policy"]) if "policy" in body else None
        row = encode(partition, id, body, request.payload.data, "json" if request.payload.is_json else None, policy)
        insert = f"INSERT INTO {prefix}inbox (partition, execution, create_bytes) VALUES (?, ?, ?)"
        await sql.rows(insert, partition, id if prefix else id.bytes, row)
        ids.append(f"fp{partition}-{id}")
    return ids


async def _lock(sql: Sql) -> None:
    """Takes SQLite's write lock with a statement that changes nothing.

    This comes before any read, because a transaction that has read cannot wait for the lock, and fails instead.
    """
    try:
        await sql.rows("DELETE FROM inbox WHERE 0")
    except Exception as error:
        if "no such table" not in str(error):  # The caller reports that one.
            raise


def choose_partition(body: Json, count: int) -> int:
    """Chooses one of `count` partitions for a create.

    The server must reach the same choice for a mailbox or an idempotency key, or it would not see their other
    executions. A mailbox's partition derives from a UUIDv5 of its address.
    """
    if address := mailbox_of(body):
        digest = hashlib.sha1("\0".join([*address, ""]).encode(), usedforsecurity=False).digest()
        return binascii.crc_hqx(UUID(bytes=digest[:16], version=5).bytes, 0) % count
    if key := body.get("idempotency_key"):
        return partition_of(body.get("namespace", "default"), key, count)
    return secrets.randbelow(count)


def partition_of(namespace: str, key: str, count: int) -> int:
    """Brings equal keys to one partition, by CRC-16/XMODEM."""
    return binascii.crc_hqx(f"{namespace}\0{key}".encode(), 0) % count


def uuid7() -> UUID:
    """Returns a UUIDv7: the time in milliseconds, and then random bits with the version and the variant."""
    data = bytearray((time.time_ns() // 1_000_000).to_bytes(6) + os.urandom(10))
    data[6], data[8] = 0x70 | data[6] & 0x0F, 0x80 | data[8] & 0x3F
    return UUID(bytes=bytes(data))


def encode(partition: int, id: UUID, body: Json, payload: bytes, encoding: str | None, policy: bytes | None) -> bytes:
    """Encodes an inbox row: a version byte of 1, and then the fields in Rust's bincode format."""
    tags = sorted((key.encode(), value.encode()) for key, value in body.get("tags", {}).items())
    return b"".join(
        [
            b"\x01" + _count(partition) + id.bytes,
            *map(_field, (body.get("namespace", "default"), body.get("lane_id", "default"), body["execution_kind"])),
            _field(payload) + _optional(encoding) + _field(body.get("priority", 0)) + _field("client"),
            _optional(body.get("idempotency_key")),
            _count(len(tags)) + b"".join(_field(key) + _field(value) for key, value in tags),
            *map(_optional, (policy, body.get("delay_until"), body.get("execution_deadline_at"))),
        ]
    )


def _count(number: int) -> bytes:
    """Encodes bincode's variable-length integer. From 251 on, a marker byte announces 2, 4 or 8 bytes."""
    if number < 251:
        return bytes([number])
    mark, size = (251, 2) if number < 1 << 16 else (252, 4) if number < 1 << 32 else (253, 8)
    return bytes([mark]) + number.to_bytes(size, "little")


def _field(value: int | str | bytes) -> bytes:
    """Encodes a signed integer by zigzag, and text or bytes with their length."""
    if isinstance(value, int):
        return _count(2 * value if value >= 0 else -2 * value - 1)
    data = value.encode() if isinstance(value, str) else value
    return _count(len(data)) + data


def _optional(value: int | str | bytes | None) -> bytes:
    return b"\0" if value is None else b"\x01" + _field(value)


def check(request: Request, body: Json, size: int = 0) -> None:
    """Raises `ValueError` for a create that the engine would refuse. `size` is that of the stored payload."""

    def require(holds: object, fault: str) -> None:
        if not holds:
            raise ValueError(fault)

    def text(option: str, value: object, least: int = 1, most: int = 256) -> None:
        fits = isinstance(value, str) and least <= len(value.encode()) <= most and "\0" not in value
        require(fits, f"{option} must be a string of {least} to {most} bytes without NUL characters")

    policy, tags, priority = body.get("policy", {}), body.get("tags", {}), body.get("priority", 0)
    require(
        "policy" not in request.options,
        "within cannot be combined with a raw policy (policy=); use options such as retries and timeout instead",
    )
    require(
        "refuse_different" not in body,
        "within cannot be combined with refuse_different, because duplicates are only detected after the commit; "
        f"{ELSEWHERE}",
    )

    text("kind", body["execution_kind"])
    text("namespace", body.get("namespace", "default"))
    text("the key", body.get("idempotency_key", "none"))
    require(re.fullmatch(LANE, body.get("lane_id", "default")), "lane must be 1 to 64 printable ASCII characters")
    require(
        type(priority) is int and 0 <= priority <= 9000, f"priority must be an integer from 0 to 9000, got {priority!r}"
    )
    require(size <= 1 << 20, f"the payload is {size} bytes, but the limit is {1 << 20}")

    require(len(tags) <= 64, f"a task can have at most 64 tags, got {len(tags)}")
    for key, value in tags.items():
        text("a tag key", key)
        require(
            re.fullmatch(r"[a-z][a-z0-9_]*\.[a-z0-9_][a-z0-9_.]*", key),
            f"invalid key {key!r} in tags; use a lower-case dotted name, such as shop.order",
        )
        text(f"the tag {key}", value, 0, 1024)

    require(not 0 < policy.get("retention_ms", 0) < 1000, "retention must be 0 or at least 1 s")
    for category in policy.get("retry_policy", {}).get("retryable_categories", []):
        require("\0" not in category, "retry_on categories must be strings without NUL characters")
    text("fair_key", policy.get("fair_key", "none"))

    if hook := policy.get("after_failure"):
        check(hook_of(request.options["after_failure"]), hook)
        require(
            len(hook.get("tags", ())) < 64 and len(dumps(hook)) <= 16_000,
            "the after_failure task is too large; it is limited to 63 tags and 16000 bytes",
        )

    if "mailbox" in policy:
        require(
            "delay_until" not in body and "on_duplicate" not in policy,
            "ordered_by cannot be combined with delay, replacing or debounce",
        )
        require(len(tags) < 64, "too many tags: ordered_by counts toward the limit of 64")
    if "group" in policy:
        require(len(tags) + ("mailbox" in policy) < 64, "too many tags: group counts toward the limit of 64")
    if "quota_key" in policy:
        text("quota_key", policy["quota_key"])
        require("quota_policy_id" in policy, "quota_key needs a quota")

    capabilities = policy.get("routing_requirements", {}).get("required_capabilities", [])
    are_words = all(re.fullmatch(r"[^\s,]+", word) and word.isprintable() for word in capabilities)
    fit = len(capabilities) <= 256 and len(",".join(capabilities).encode()) <= 4096
    require(are_words and fit, "requires accepts at most 256 names without commas or spaces, up to 4096 bytes in total")
    require(len(dumps(policy)) <= 64 << 10, "the policy is larger than the limit of 64 KiB")
