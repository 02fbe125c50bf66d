//! Passes all calls of a command through the codec of its profile, which is a saved connection to a server.
//!
//! A *codec* encrypts users' values, such as payloads and results, or moves large ones to a folder. The server sees
//! only the encoded values, so the CLI must encode and decode them as the SDKs do.

mod bodies;
mod places;
mod settings;

pub(crate) use settings::Settings;

use crate::error::CliError;
use bodies::Bodies;
use leasehold_client::HttpEngine;
use leasehold_sdk::codec::Codec;
use std::sync::{Arc, OnceLock};

/// The codec of a profile, with its keys read.
#[derive(Debug)]
pub(crate) struct ProfileCodec {
    codec: Codec,
    /// True if the codec moves large values to a folder.
    pub has_folder: bool,
    /// The cause for the first value that could not be decoded.
    pub unread: OnceLock<String>,
}

impl ProfileCodec {
    pub fn open(settings: &Settings) -> Result<Arc<Self>, CliError> {
        Ok(Arc::new(Self { codec: settings.open()?, has_folder: settings.folder.is_some(), unread: OnceLock::new() }))
    }

    /// Returns an engine that encodes what it sends, and decodes what it receives.
    pub fn around(self: &Arc<Self>, engine: HttpEngine) -> HttpEngine {
        engine.clone().filtered(Arc::new(Bodies { profile: Arc::clone(self), engine }))
    }
}
