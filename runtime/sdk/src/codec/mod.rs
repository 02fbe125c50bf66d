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
//! # Limits
//!
//! * The server's size limits apply to the encoded value. Encryption adds a third to the size, plus up to 256 bytes.
//!   For a payload, it also adds up to 38 bytes for each encryption key in the codec.
//! * With the `reasons` option, the server shows `(encrypted reason)` in place of an error message. Clients with the
//!   codec can read the message, truncated to about 2,700 bytes.
//! * The actor fields that you list in `public` are read-only copies. To change one, change the actor's encrypted
//!   state.
//! * If a newer SDK created a flow, or a child with the `spread` option, a 0.3.0 SDK that submits it again may not
//!   recognise it as a duplicate.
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
