//! Converts failed commands to store errors.
//!
//! The engine reacts differently to a failure that will pass, to full memory and to damaged data, and this module tells
//! them apart by the reply's error code. `BROKEN` and `HALFDONE` come from the store's own Lua functions. They mean
//! that a commit failed after its first write, which Redis cannot roll back.

use leasehold_backend::StoreError;
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use redis::ServerError;

/// Returns the error for a stored value that cannot be read.
pub(crate) fn corrupt(key: &str, row: impl std::fmt::Display, field: &str, why: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt(EngineError::corruption(&format!("{key}[{row}]"), field, &why.to_string()))
}

/// The action needed before a refused command is sent again. The server has not begun to execute the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// Load the library.
    Load,
    /// Find out again which primary serves which slot.
    Refresh,
    /// Connect again: the server has become a replica, or the login has expired.
    Reconnect,
}

/// The remedy for an error, if there is one.
pub(crate) fn remedy(error: &ServerError) -> Option<Remedy> {
    match error.code() {
        "MOVED" => Some(Remedy::Refresh),
        "READONLY" | "MASTERDOWN" | "NOAUTH" => Some(Remedy::Reconnect),
        "ERR" if error.details().is_some_and(|text| text.contains("Function not found")) => Some(Remedy::Load),
        _ => None,
    }
}

/// Classifies an error reply, regardless of the command.
pub(crate) fn of_server(error: &ServerError) -> StoreError {
    let text = text(error);
    match error.code() {
        // The command has not run, because the server or the slot is temporarily unavailable.
        "MOVED" | "READONLY" | "ASK" | "TRYAGAIN" | "CLUSTERDOWN" | "MASTERDOWN" | "LOADING" | "BUSY" | "MISCONF"
        | "NOREPLICAS" | "NOAUTH" => StoreError::busy(text),
        "ERR" if remedy(error) == Some(Remedy::Load) => StoreError::busy(text),
        "OOM" => StoreError::full(text),
        "BROKEN" | "HALFDONE" => StoreError::Corrupt(EngineError::corruption("partition", "head", &quarantine(&text))),
        "WRONGTYPE" => StoreError::Corrupt(EngineError::corruption("key", "type", &text)),
        _ => StoreError::permanent(text),
    }
}

/// Formats an error reply as its code and details.
pub(crate) fn text(error: &ServerError) -> String {
    match error.details() {
        Some(details) => format!("{} {details}", error.code()),
        None => error.code().to_owned(),
    }
}

/// Returns the error for a partition in which a commit failed after its first write.
pub(crate) fn half_written(partition: Partition, why: &str) -> StoreError {
    corrupt("partition", partition, "head", quarantine(why))
}

/// Returns the message for a half-written partition, with the way to repair it.
fn quarantine(why: &str) -> String {
    format!(
        "the partition was left half written and is out of service ({why}); restore a backup, or follow \
         \"Repairing a broken partition\" in docs/backup.md"
    )
}
