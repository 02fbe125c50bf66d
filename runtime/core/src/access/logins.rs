//! Defines the record of logouts.
//!
//! A login is only a signed cookie, which would stay valid until it expires. So a logout stores the login here, where
//! it is identified by its API key and its expiry time.

use super::ApiKeyId;
use crate::record::{Named, RecordKey, RecordKind};
use crate::time::TimestampMs;
use std::collections::BTreeSet;

/// The most logouts that are listed for one API key. Beyond that, the oldest moves into `all_up_to`.
const LOGOUTS_MAX: usize = 256;

/// The logins of one key that have ended before their expiry.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct EndedLogins {
    /// The API key, or `None` for the root key.
    issuer: Option<ApiKeyId>,
    /// Every login that expires up to this time counts as ended.
    all_up_to: Option<TimestampMs>,
    /// The expiry times of the logins that were ended one by one.
    expiries: BTreeSet<TimestampMs>,
}

impl EndedLogins {
    /// Returns the empty record of an API key, or of the root key.
    pub const fn new(issuer: Option<ApiKeyId>) -> Self {
        Self { issuer, all_up_to: None, expiries: BTreeSet::new() }
    }

    /// Returns true if the login with this expiry has ended.
    pub fn contains(&self, expires_at: TimestampMs) -> bool {
        Some(expires_at) <= self.all_up_to || self.expiries.contains(&expires_at)
    }

    /// Ends a login, and forgets those that have expired.
    pub fn insert(&mut self, expires_at: TimestampMs, now: TimestampMs) {
        self.expiries.insert(expires_at);
        self.expiries.retain(|end| now < *end);
        if self.expiries.len() > LOGOUTS_MAX {
            // This also ends any login that expires earlier, which is safer than letting an ended one work again.
            self.all_up_to = self.all_up_to.max(self.expiries.pop_first());
        }
    }
}

impl Named for EndedLogins {
    fn key(&self) -> RecordKey {
        match self.issuer {
            Some(id) => RecordKind::EndedLogins.key(&[&id.0.to_be_bytes()]),
            None => RecordKind::EndedLogins.key(&[b"root"]),
        }
    }
}
