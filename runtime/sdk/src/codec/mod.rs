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
