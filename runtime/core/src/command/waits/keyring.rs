//! Sets and rotates the HMAC key with which one partition signs waitpoint tokens.
//!
//! A token allows its bearer to send signals to one waitpoint. Earlier keys stay in the ring to verify their tokens,
//! each under an id (`kid`). Seeding gives the ring its first key.

use crate::command::{Command, Operation, Reply};
use crate::decision::{Context, Rejection};
use crate::record::WaitRecord;
use crate::token::{Keyring, Rotated, SecretHex, Seeded};
use crate::view::View;
use std::sync::Arc;

/// Arguments of `seed_waitpoint_hmac_secret`. Refused as [`Keyring::seed`]
/// says.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SeedWaitpointHmacSecret {
    /// The index of the partition.
    pub partition: u16,
    /// The key's id.
    pub kid: String,
    /// 64 hexadecimal digits.
    #[serde(with = "crate::wire::secret")]
    pub secret_hex: SecretHex,
}

/// Arguments of `rotate_waitpoint_hmac_secret_all`, for one partition.
/// Refused as [`Keyring::rotate`] says.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RotateWaitpointHmacSecret {
    /// The index of the partition.
    pub partition: u16,
    /// The id of the key that signs new tokens.
    pub new_kid: String,
    /// Its secret, in hexadecimal digits.
    #[serde(with = "crate::wire::secret")]
    pub new_secret_hex: SecretHex,
    /// The time for which the previous key still verifies tokens.
    pub grace_ms: u64,
}

/// The operations on the key ring of one partition.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum KeyringCommand {
    /// `seed_waitpoint_hmac_secret`.
    Seed(Box<SeedWaitpointHmacSecret>),
    /// `rotate_waitpoint_hmac_secret_all`.
    Rotate(Box<RotateWaitpointHmacSecret>),
}

/// The outcome of a [`KeyringCommand`].
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum KeyringReply {
    /// Of `seed_waitpoint_hmac_secret`.
    Seed(Seeded),
    /// Of `rotate_waitpoint_hmac_secret_all`.
    Rotate(Rotated),
}

impl KeyringCommand {
    /// The operation's name.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Seed(_) => SeedWaitpointHmacSecret::NAME,
            Self::Rotate(_) => RotateWaitpointHmacSecret::NAME,
        }
    }

    /// The partition it is about.
    pub fn partition(&self) -> u16 {
        match self {
            Self::Seed(args) => args.partition,
            Self::Rotate(args) => args.partition,
        }
    }

    pub(crate) fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<KeyringReply, Rejection> {
        let ring = view.keyring();
        let (next, reply) = match self {
            Self::Seed(args) => {
                let (next, seeded) = ring.seed(&args.kid, args.secret_hex.reveal())?;
                (next, KeyringReply::Seed(seeded))
            }
            Self::Rotate(args) => {
                let (next, rotated) =
                    ring.rotate(&args.new_kid, args.new_secret_hex.reveal(), args.grace_ms, context.now)?;
                (next, KeyringReply::Rotate(rotated))
            }
        };
        // There is no new ring if the call has changed nothing, as in a retry.
        if let Some(next) = next {
            install(view, next);
        }
        Ok(reply)
    }
}

fn install(view: &mut View<'_>, ring: Keyring) {
    view.put_wait(WaitRecord::Keyring(Arc::new(ring)));
}

// Implements `Operation` for one of the two commands, as `commands!` does for the others.
macro_rules! keyring_operation {
    ($name:ident, $variant:ident, $outcome:ty, $wire:literal) => {
        impl Operation for $name {
            type Outcome = $outcome;
            const NAME: &'static str = $wire;

            fn into_command(self) -> Command {
                Command::Keyring(KeyringCommand::$variant(Box::new(self)))
            }

            fn outcome(reply: Reply) -> Result<Self::Outcome, Reply> {
                match reply {
                    Reply::Keyring(KeyringReply::$variant(outcome)) => Ok(outcome),
                    other => Err(other),
                }
            }
        }
    };
}

keyring_operation!(SeedWaitpointHmacSecret, Seed, Seeded, "seed_waitpoint_hmac_secret");
keyring_operation!(RotateWaitpointHmacSecret, Rotate, Rotated, "rotate_waitpoint_hmac_secret_all");
