"""Encrypts values with AES-256-GCM, under named keys.

Each value names the key that encrypted it, so keys can be rotated while old values stay readable. Three separate keys
are derived from each one: for the cipher, for nonces and for payload digests.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from collections.abc import Mapping


class Encryption:
    """Writes with the key `current`, and reads with all `keys`. A key has 64 hex digits: `openssl rand -hex 32`."""

    name = "aes-256-gcm"
    """The `codec` of its envelopes."""

    def __init__(self, keys: Mapping[str, str], *, current: str) -> None:
        try:
            from cryptography.hazmat.primitives.ciphers.aead import AESGCM
        except ImportError as error:
            raise ImportError(
                "Encryption needs the cryptography package: pip install 'leasehold-sdk[encryption]'"
            ) from error
        for name, key in keys.items():
            if not re.fullmatch(r"[\w.-]{1,32}", name, re.ASCII):
                raise ValueError("an encryption key name must be 1 to 32 letters, digits, dots, dashes or underscores")
            if not (isinstance(key, str) and re.fullmatch(r"[0-9a-fA-F]{64}", key.strip())):
                raise ValueError(f"the key {name!r} must have 64 hex digits; make one with `openssl rand -hex 32`")
        if current not in keys:
            raise ValueError(f"the option current must name one of the encryption keys: {', '.join(keys)}")
        self.current = current
        """The name of the key with which it writes."""
        self._nonce_key = _derived(keys[current], b"nonce")
        self._ciphers = {name: AESGCM(_derived(key, b"cipher")) for name, key in keys.items()}
        self._digest_keys = [_derived(keys[name], b"digest") for name in [current, *sorted(keys.keys() - {current})]]

    def encode(self, data: bytes, salt: bytes) -> Mapping[str, str]:
        """Encrypts a value under the current key."""
        # The engine recognises a repeated request by its bytes, so the nonce is derived and not random. A nonce recurs
        # only with the same salt and content, which reveals nothing but the repeat.
        nonce = hmac.digest(self._nonce_key, hashlib.sha256(salt).digest() + data, "sha256")[:12]
        sealed = nonce + self._ciphers[self.current].encrypt(nonce, data, None)
        return {"data": base64.b64encode(sealed).decode(), "key": self.current}

    def digests(self, data: bytes, salt: bytes) -> list[str]:
        """Returns a digest of a payload under each key, the current one first, so that a repeat survives a rotation."""
        hashes = hashlib.sha256(salt).digest() + hashlib.sha256(data).digest()
        return [base64.b64encode(hmac.digest(key, hashes, "sha256")[:12]).decode() for key in self._digest_keys]

    def decode(self, members: Mapping[str, str]) -> bytes:
        """Decrypts a value. Raises `ValueError` if its key is missing or it was changed."""
        from cryptography.exceptions import InvalidTag

        if (name := members["key"]) not in self._ciphers:
            raise ValueError(f"the key {name[:64]!r} is missing; add it to this program's codec")
        try:
            sealed = base64.b64decode(members["data"], validate=True)
            # The base64 decoder ignores the spare bits of the last character, so it would miss a change to them.
            if base64.b64encode(sealed).decode() != members["data"]:
                raise InvalidTag
            return self._ciphers[name].decrypt(sealed[:12], sealed[12:], None)
        except (InvalidTag, ValueError):
            raise ValueError(
                f"decryption failed: the value was changed, or was encrypted with a different key named {name!r}"
            ) from None


def _derived(key: str, purpose: bytes) -> bytes:
    return hmac.digest(bytes.fromhex(key), purpose, "sha256")
