//! Derives the ids of budgets and quota policies from names, so that a name needs no lookup.

use super::text::shown;
use super::{BudgetId, QuotaPolicyId};
use crate::error::EngineError;
use sha1::{Digest, Sha1};
use uuid::Uuid;

const BYTES_MAX: usize = 128;

/// Returns the id for the name of a limit. `word` is `budget` or `quota`. The text of a UUID stands for itself.
///
/// This is a UUID of version 5 in the nil namespace, which the SDKs compute in the same way.
fn derive(word: &str, name: &str) -> Uuid {
    Uuid::try_parse(name).unwrap_or_else(|_| {
        let hash = Sha1::new().chain_update([0; 16]).chain_update(format!("{word}/{name}")).finalize();
        uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| hash[at])).into_uuid()
    })
}

/// Rejects an invalid name, and also a mistyped UUID, which as a name would refer to no limit and so limit nothing.
fn check(word: &str, text: &str) -> Result<(), EngineError> {
    let is_hex = text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    let is_barred = |sign: char| sign == ',' || sign.is_whitespace() || sign.is_control();
    // A UUID has 36 characters with four hyphens, so this catches one that has lost a few of them.
    let remedy = if is_hex && text.len() >= 30 && text.matches('-').count() >= 3 && Uuid::try_parse(text).is_err() {
        "it looks like a mistyped or truncated UUID".to_owned()
    } else if !(1..=BYTES_MAX).contains(&text.len()) || text.contains(is_barred) {
        format!("give a UUID, or a name of 1 to {BYTES_MAX} bytes without comma or space")
    } else {
        return Ok(());
    };
    Err(EngineError::invalid_input(format!("{:?} is not a valid {word} name or id; {remedy}", shown(text))))
}

/// Adds `named` and `resolve` to the id type of a limit.
macro_rules! named {
    ($id:ident, $word:literal) => {
        impl $id {
            #[doc = concat!("Returns the id of a name: the UUID of version 5 of `", $word, "/NAME` under the nil UUID.")]
            ///
            /// The text of a UUID stands for itself. Names are case-sensitive and shared by all namespaces. You cannot
            /// rename a limit, because its id is computed from its name.
            ///
            /// Rust, the HTTP API, the server's configuration file and JSON policies need the id instead of the name.
            /// `leasehold quota show` and `leasehold budget show` print it.
            pub fn named(name: &str) -> Self {
                derive($word, name).into()
            }

            /// Reads a name or a UUID. Refuses any other text with `invalid_input`.
            pub fn resolve(text: &str) -> Result<Self, EngineError> {
                check($word, text).map(|()| Self::named(text))
            }
        }
    };
}

named!(BudgetId, "budget");
named!(QuotaPolicyId, "quota");
