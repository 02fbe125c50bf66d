//! Encodes a command so that a record can hold it: a timer, which runs it later, or an intent, which sends it to
//! another partition.

use crate::codec::Stored;
use crate::error::EngineError;
use crate::subject::Subject;
use serde::Serialize;
use std::collections::BTreeMap;

/// The most that a stored command may take, in bytes.
pub const STORED_COMMAND_BYTES_MAX: usize = 256 * 1024;

/// The arguments of a command that can be stored. The tables that list the commands implement it.
pub trait Storable: Serialize {
    /// The variant of `Command` that holds it.
    const VARIANT: &'static str;
    /// The variant within that one, for a command on a flow.
    const INNER: Option<&'static str> = None;

    /// Returns what the command is about, which determines its partition.
    fn subject(&self) -> Subject;
}

/// A command in the encoding that nodes use between each other. That encoding has the names of fields and variants, so
/// renaming one would make stored commands unreadable.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct StoredCommand {
    subject: Subject,
    bytes: Vec<u8>,
}

impl StoredCommand {
    /// Encodes a command. It is generic so that the core compiles the encoder of this command alone.
    ///
    /// # Errors
    ///
    /// `invalid_input` above [`STORED_COMMAND_BYTES_MAX`].
    pub fn of<C: Storable>(command: &C) -> Result<Self, EngineError> {
        let refused = |fault: String| EngineError::invalid_input(format!("{} cannot be stored: {fault}", C::VARIANT));
        // Serde encodes an enum's variant as a map with one entry, so this gives the same bytes as encoding the
        // `Command`.
        let bytes = match C::INNER {
            None => rmp_serde::to_vec_named(&BTreeMap::from([(C::VARIANT, command)])),
            Some(inner) => rmp_serde::to_vec_named(&BTreeMap::from([(C::VARIANT, BTreeMap::from([(inner, command)]))])),
        };
        let bytes = bytes.map_err(|error| refused(error.to_string()))?;
        if bytes.len() > STORED_COMMAND_BYTES_MAX {
            return Err(refused(format!("{} bytes exceed the limit of {STORED_COMMAND_BYTES_MAX} bytes", bytes.len())));
        }
        Ok(Self { subject: command.subject(), bytes })
    }

    /// Returns the subject of the command.
    pub const fn subject(&self) -> Subject {
        self.subject
    }

    /// Returns the encoded `Command`.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Stored for StoredCommand {
    const KIND: &'static str = "stored_command";
}

crate::wire::serde_as_stored!(StoredCommand);
