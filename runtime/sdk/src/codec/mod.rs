//! Encrypts values before they leave the process, and keeps large ones outside the engine's store.
//!
//! Give the same [`Codec`] to each client and worker. The feature `codecs` adds `Encryption` and `Folder`,
//! and `s3` adds `S3`. Calls on a client's `engine()` and on a handler's `Context` pass no codec.
//!
//! ```no_run
//! # #[cfg(all(feature = "codecs", feature = "remote"))]
//! # fn example(url: &str, key: &str) -> Result<(), Box<dyn std::error::Error>> {
//! use leasehold_sdk::codec::{Codec, Encryption, Folder};
//! use leasehold_sdk::{RemoteClient, RemoteWorker};
//!
//! let codec = Codec::new().layer(Encryption::new([("k1", key)], "k1")?).store(Folder::new("values"));
//! let client = RemoteClient::new(url, None)?.codec(codec.clone());
//! let worker = RemoteWorker::new(url, None)?.codec(codec);
//! # Ok(())
//! # }
//! ```
//!
//! # Turning encryption on
//!
//! The server cannot compare a plain payload with an encrypted one. So if a flow was created before you turned on
//! encryption, resubmitting it with the same id is rejected. If a child was created before then, a replay of its parent
//! reuses it, even with a different payload.
//!
//! # Tampering
//!
//! The codec rejects a ciphertext that has been tampered with. But someone who can write to the store can still replace
//! a value with an unencrypted one, or with another envelope.
//!
//! Duplicate submits are still recognised after a rotation, because each payload carries one keyed hash for every
//! encryption key in the submitter's codec. If a key leaks, remove it from your codecs soon. Until then, anyone who has
//! it can use these hashes to confirm guesses of new payloads.
//!
//! An envelope is a JSON object that begins with `{"$leasehold":{`. Do not send your own values in that form over plain
//! HTTP. The SDKs escape such values for you.
//!
//! # Outages
//!
//! If a worker cannot read a value, it tries again with a backoff of up to 5 minutes, or up to an hour for workflows
//! and actors. Deadlines and timeouts still apply. `leasehold explain` shows the cause `codec_failing`, and `leasehold
//! promote ID --now` retries a workflow or a message immediately.
//!
//! If a worker cannot write an object, it keeps the lease and retries the upload, so that the work is not repeated. A
//! client gets `invalid_input` if it cannot read a value, and a retryable `transport` error if it cannot write an
//! object.
//!
//! # Limits
//!
//! * The server's size limits apply to the encoded value. Encryption adds a third to the size, plus up to 256 bytes.
//!   For a payload, it also adds up to 38 bytes for each encryption key in the codec.
//! * Your process needs enough memory for several copies of a large value.
//! * With the `reasons` option, the server shows `(encrypted reason)` in place of an error message. Clients with the
//!   codec can read the message, truncated to about 2,700 bytes.
//! * The actor fields that you list in `public` are read-only copies. To change one, change the actor's encrypted
//!   state.
//! * Counting key usage makes at least six requests per execution. Each call of `remove_unused` reads all executions,
//!   actors and schedules twice.

#![cfg_attr(not(any(feature = "engine", feature = "remote")), allow(dead_code, reason = "no client or worker exists"))]

mod decoder;
mod encoder;
#[cfg(feature = "codecs")]
mod encryption;
mod envelope;
#[cfg(feature = "codecs")]
mod folder;
#[cfg(feature = "codecs")]
mod hedging;
mod notes;
mod reencrypt;
#[cfg(feature = "s3")]
mod s3;
mod unused;
mod usage;
mod walk;

#[doc(hidden)]
pub use encoder::{Encoder, Role};
pub use envelope::{BoxError, Codec, Layer, Members, Store};
pub(crate) use envelope::{undecoded, unreadable};
#[cfg(feature = "s3")]
pub use s3::S3;
#[cfg(any(feature = "engine", feature = "remote"))]
pub(crate) use unused::Sweep;
#[cfg(feature = "codecs")]
pub use {encryption::Encryption, folder::Folder};
pub use {reencrypt::Reencrypted, usage::Usage};
