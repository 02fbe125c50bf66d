//! Marks a mailbox as the record of a live actor, and tracks which instance may write its state.
//!
//! A live actor's stored value is an ordinary [`ActorState`](super::ActorState). Its mailbox takes no messages, and has
//! a [`LiveClaim`] instead. The rules are in `command/mailbox/live.rs`.

use super::Mailbox;
use crate::record::{Extension, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The time after which a live actor's mailbox is removed if the actor has stored no state: ten minutes.
pub const EMPTY_CLAIM_MS: u64 = 600_000;

/// The maximum length of [`LiveClaim::replaced`].
const REPLACED_MAX: usize = 4;

/// The right of one instance to write a live actor's state.
///
/// A *token* works like a compare-and-swap: each write names the token that it replaces, and sets a new one. A load
/// sets one too, so that the writes of all earlier instances fail.
///
/// After an ordinary write, the token is the state's version, so that the claim need not be stored again. A load does
/// not change the version, so its token is kept in `alias`.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub(crate) struct LiveClaim {
    /// The highest fence of an instance that has loaded the state. A fence here is a number that orders the instances,
    /// and a load with a lower one is refused.
    pub fence: u64,
    /// A pair (version, token): while the state has this version, this is the token. Version 0 means no state.
    pub alias: (u128, u128),
    /// The tokens that the last loads and edits have replaced, oldest first. An instance that was fenced out learns
    /// from them whether its last write was applied.
    pub replaced: Vec<u128>,
    /// The time of the timer that removes the claim. It is set only while there is no state.
    pub expires_at: Option<TimestampMs>,
}

impl Extension for LiveClaim {
    const TAG: u16 = Tag::LiveClaim as u16;
}

impl LiveClaim {
    /// Returns the current token, given the version of the state.
    pub const fn token(&self, version: u128) -> u128 {
        if self.alias.0 == version { self.alias.1 } else { version }
    }

    /// Records that a load or an edit replaces the current token.
    pub fn fence_out(&mut self, version: u128) {
        self.replaced.push(self.token(version));
        if self.replaced.len() > REPLACED_MAX {
            self.replaced.remove(0);
        }
    }
}

impl Mailbox {
    /// Returns true if it is the record of a live actor.
    pub fn is_live(&self) -> bool {
        self.extensions.contains::<LiveClaim>()
    }

    /// Returns the time at which a live actor's mailbox without a state is removed. An unreadable value counts as none.
    pub fn expires_at(&self) -> Option<TimestampMs> {
        self.extensions.get::<LiveClaim>().ok().flatten()?.expires_at
    }
}
