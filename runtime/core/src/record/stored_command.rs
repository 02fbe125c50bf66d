//! Holds a command inside a record, to be decided later or elsewhere.

use crate::codec::Stored;
use crate::error::EngineError;
use crate::subject::Subject;
use serde::Serialize;
use std::collections::BTreeMap;

/// The most that a stored command may take, in bytes.
pub const STORED_COMMAND_BYTES_MAX: usize = 256 * 1024;

/// The arguments of a command. The lists of commands implement it.
pub trait Storable: Serialize {
    /// The variant of `Command` that holds it.
    const VARIANT: &'static str;
    /// The variant within that one, for a command on a flow.
    const INNER: Option<&'static str> = None;

    /// Returns its subject.
    fn subject(&self) -> Subject;
}

/// A command in the form that it has between nodes. Its names of fields and variants thus become part of the format.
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
        // A variant is a map of one entry.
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
