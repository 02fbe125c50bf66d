//! Passes all calls of a command through the codec of its profile.
//!
//! The released type of a connection cannot gain a field, and a process has one profile. So the codec is global.

mod bodies;
mod places;
mod settings;

pub(crate) use settings::Settings;

use crate::error::CliError;
use bodies::Bodies;
use leasehold_client::HttpEngine;
use leasehold_sdk::codec::Codec;
use std::sync::{Arc, OnceLock};

/// The most bytes of a value that is read for a folder.
const LARGE_BYTES_MAX: usize = 64 << 20;

struct Chosen {
    codec: Codec,
    has_folder: bool,
    /// The cause for the first value that was shown as its envelope.
    unread: OnceLock<String>,
}

static CHOSEN: OnceLock<Chosen> = OnceLock::new();

/// Reads the keys, and sets the codec of all later connections.
pub(crate) fn choose(settings: &Settings) -> Result<(), CliError> {
    let codec = settings.open()?;
    CHOSEN.get_or_init(|| Chosen { codec, has_folder: settings.folder.is_some(), unread: OnceLock::new() });
    Ok(())
}

/// Returns an engine that encodes and decodes, if a codec is chosen.
pub(crate) fn applied(engine: HttpEngine) -> HttpEngine {
    let Some(Chosen { codec, unread, .. }) = CHOSEN.get() else { return engine };
    engine.clone().filtered(Arc::new(Bodies { codec, engine, unread }))
}

/// Returns true if the profile has a codec.
pub(crate) fn is_chosen() -> bool {
    CHOSEN.get().is_some()
}

/// Returns true if the engine gets only the name of a large value.
pub(crate) fn has_folder() -> bool {
    CHOSEN.get().is_some_and(|chosen| chosen.has_folder)
}

/// Returns the most bytes of a value for which the engine has this limit.
pub(crate) fn room(limit: usize) -> usize {
    if has_folder() { LARGE_BYTES_MAX } else { limit }
}

/// Fails a command that has shown an envelope, so that no script takes it for the value.
pub(crate) fn check_all_read() -> Result<(), CliError> {
    let unread = CHOSEN.get().and_then(|chosen| chosen.unread.get());
    unread.map_or(Ok(()), |cause| Err(CliError::Failed(format!("{cause}; the encoded value is shown instead"))))
}
