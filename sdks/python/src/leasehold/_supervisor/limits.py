"""The limits at which the supervisor replaces a process.

Each run of a workflow counts as one task toward `--max-tasks`. `--max-memory` limits the resident memory of the
process, excluding its subprocesses.
"""

from __future__ import annotations

import mmap
import re
import sys
from dataclasses import dataclass

MIB = 1 << 20


@dataclass(frozen=True)
class Limits:
    tasks: int | None = None
    memory: int | None = None
    """In bytes."""


def parse_memory(text: str) -> int:
    """Reads a size such as `500MB`, `1.5g` or `512Mi`. All units are powers of 1,024, as in Docker."""
    # A bare number would be kilobytes to a user of Celery, and bytes to one of Docker.
    match = re.fullmatch(r"(\d+(?:\.\d+)?|\.\d+) *(?:([kmgt])i?b?|b)", text.strip().lower())
    if not match:
        raise ValueError(f"--max-memory must be a number with a unit, such as 500MB or 1.5GB, got {text!r}")
    if sys.platform == "win32":
        raise ValueError("--max-memory cannot measure memory on Windows; use --max-tasks")
    return int(float(match[1]) * 1024 ** "bkmgt".index(match[2] or "b"))


def format_memory(size: int) -> str:
    return f"{size / MIB:.1f} MiB" if size >= MIB else f"{size} bytes"


def resident_memory() -> int:
    """Returns the resident bytes of this process. Without `/proc`, it returns their peak."""
    try:
        with open("/proc/self/statm", "rb") as pages:
            return int(pages.read().split()[1]) * mmap.PAGESIZE
    except OSError:
        import resource

        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
