"""Keeps large values in a folder or in a bucket.

The engine limits the size of values, so a codec uploads a large one here and gives the engine only its name.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Protocol

NAME = r"[0-9a-f]{64}-[0-9a-f]{16}"
"""An object's name: the SHA-256 of its content, a dash, and 16 hex digits that derive from its salt."""


class Store(Protocol):
    """Objects by name. Its calls may block, and may come from several threads.

    A name has up to 128 lower-case letters, digits, dashes and dots.

    A transfer never fails just because it is slow. If the object storage has not responded after 60 seconds, the SDK
    sends the request again and keeps the first one running. Whichever succeeds first is used. For an upload, the SDK
    waits one second longer for each 64 KiB. It waits four times as long before each further repeat. Meanwhile,
    `leasehold explain` shows `codec_failing`. List and delete requests are not repeated.

    With a custom `Store`, cancelling the slower upload could truncate the object. So the SDK lets it run for at least
    another hour, unless the process exits first.

    Waiting for object storage does not count toward a task's `timeout`. Once half of the timeout has passed, the worker
    repeats an unanswered request after only 5 seconds by default (a sixth of its lease). If the object storage has
    still not responded one lease period (30 s by default) after the task's timeout, the lease expires and the task runs
    again, as it would after a crash.

    When a task is cancelled or loses its lease, the worker stops waiting for the transfer and frees the slot. If it was
    uploading a step's result, it first tries the upload once more, because the step's undo can run only if the step is
    stored.

    If one request contains several large values, such as the results of parallel steps, the SDK transfers up to 16 at
    once. To limit memory use, it uploads fewer at once if they would exceed about 32 MiB together.

    Python transfers values in parallel only for `Folder` and `S3`, because a custom `Store` may work in only one
    thread. Workers and `AsyncClient` call your `Store` in background threads, as many at once as the event loop's
    executor allows. A hung call does not keep the process from exiting.

    The blocking `Client` calls your `Store` in your own thread. That client does not repeat requests, and relies on
    your storage library's timeouts, such as those of boto3.
    """

    def put(self, name: str, data: bytes) -> None:
        """Returns once the whole object is durable. It renews the time of one that exists."""

    def get(self, name: str) -> bytes:
        """Returns an object, and raises if it is missing."""

    def list(self) -> Iterable[tuple[str, datetime]]:
        """Returns each name with the time of its last `put`."""

    def delete(self, name: str) -> None:
        """Removes an object, if it exists."""


class Folder(Store):
    """A folder that all clients and workers share. It must exist, so that a missing mount is noticed."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._path = Path(path).absolute()

    def put(self, name: str, data: bytes) -> None:
        """Writes and syncs a file. No reader sees a part of it."""
        # Write a temporary file, and rename it. It is named like an object, so if a crash leaves it behind,
        # `remove_unused` treats it as an object without an owner.
        draft = self._path / f"{name[:64]}-{secrets.token_hex(8)}"
        try:
            with draft.open("xb") as file:
                file.write(data)
                file.flush()
                os.fsync(file.fileno())
            draft.replace(self._path / name)
        finally:
            draft.unlink(missing_ok=True)
        # Sync the folder too, so that the rename survives a power failure.
        if os.name == "posix":
            folder = os.open(self._path, os.O_RDONLY)
            try:
                os.fsync(folder)
            finally:
                os.close(folder)

    def get(self, name: str) -> bytes:
        """Reads a file. Raises `FileNotFoundError` if it is missing."""
        return (self._path / name).read_bytes()

    def list(self) -> Iterable[tuple[str, datetime]]:
        """Yields the name of each file with the time of its last change."""
        for path in self._path.iterdir():
            with suppress(FileNotFoundError):  # A draft has got its name meanwhile.
                yield path.name, datetime.fromtimestamp(path.stat().st_mtime, UTC)

    def delete(self, name: str) -> None:
        """Removes a file, if it exists."""
        (self._path / name).unlink(missing_ok=True)


class S3(Store):
    """The objects below a prefix of a bucket. `client` is a `boto3.client("s3")`, from the extra `s3`."""

    def __init__(self, client: Any, bucket: str, prefix: str = "") -> None:
        self._client, self._bucket, self._prefix = client, bucket, prefix

    def put(self, name: str, data: bytes) -> None:
        """Uploads an object. It needs the right `s3:PutObject`."""
        self._client.put_object(Bucket=self._bucket, Key=self._prefix + name, Body=data)

    def get(self, name: str) -> bytes:
        """Downloads an object. It needs the right `s3:GetObject`."""
        return bytes(self._client.get_object(Bucket=self._bucket, Key=self._prefix + name)["Body"].read())

    def list(self) -> Iterable[tuple[str, datetime]]:
        """Yields each name below the prefix with its time, for `remove_unused`. It needs the right `s3:ListBucket`."""
        for page in self._client.get_paginator("list_objects_v2").paginate(Bucket=self._bucket, Prefix=self._prefix):
            for found in page.get("Contents", ()):
                yield found["Key"].removeprefix(self._prefix), found["LastModified"]

    def delete(self, name: str) -> None:
        """Removes an object, for `remove_unused`. It needs the right `s3:DeleteObject`."""
        self._client.delete_object(Bucket=self._bucket, Key=self._prefix + name)
