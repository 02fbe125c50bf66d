"""Encrypts values before they leave the process, and keeps large ones outside the engine's store.

Give the same `Codec` to each client and worker.
"""

from ..errors import CodecError
from .census import Usage, usage
from .encryption import Encryption
from .envelope import Codec, Layer
from .rotation import Reencrypted, reencrypt
from .stores import S3, Folder, Store
from .unused import remove_unused

__all__ = [
    "S3",
    "Codec",
    "CodecError",
    "Encryption",
    "Folder",
    "Layer",
    "Reencrypted",
    "Store",
    "Usage",
    "reencrypt",
    "remove_unused",
    "usage",
]
