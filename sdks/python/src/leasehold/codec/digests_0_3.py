"""Recognises the payloads that the SDKs of version 0.3.0 have stored.

Their digests come from another spelling of JSON than `canonical.py` has. A payload lists its digests in both spellings,
so that the engine still sees a repeat of such a submit as a duplicate.
"""

from __future__ import annotations

import json


def spelling_of_0_3(data: bytes) -> bytes:
    """Returns the bytes from which those digests were made. It spells `20.0` and `20` differently."""
    try:
        return json.dumps(json.loads(data.decode()), sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()
    except (ValueError, RecursionError):
        return data
