"""Encrypts values before they leave the process, and keeps large ones outside the engine's store.

Give the same `Codec` to each client and worker. A codec passes each value through its *layers*, such as `Encryption`,
and can move large values to a `Store`, such as `S3` or `Folder`. Three functions maintain the stored data: `usage`
counts the values under each encryption key, `reencrypt` moves actors' states and schedules to the current key, and
`remove_unused` deletes large values that nothing refers to any more.

## Limits

* The server's size limits apply to the encoded value. Encryption adds a third to the size, plus up to 256 bytes. For a
  payload, it also adds up to 38 bytes for each encryption key in the codec.
* `Codec(reasons=True)` also encrypts error messages, and the server shows `(encrypted reason)` in their place. Clients
  with the codec can read the message, truncated to about 2,700 bytes.
* The actor fields that you list in `Codec(public=...)` are stored as unencrypted, read-only copies. To change one,
  change the actor's encrypted state.
* `usage` makes at least six requests per execution. Each call of `remove_unused` reads all executions, actors and
  schedules twice.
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
