//! Compiles the binary encoding of all commands and replies in a crate of its own, to shorten the build.
//!
//! This crate is internal to `leasehold`. Its items are hidden from the docs.
//!
//! [`leasehold_core::wire`] defines the encoding, in functions that are compiled in the crate that calls them. Only
//! this crate calls them, and `#[inline(never)]` keeps their code here. This crate is built in parallel with the actors
//! and with less optimisation, and a remote worker does not build it at all.

#![doc(hidden)]

use bytes::Bytes;
use leasehold_core::command::Command;
use leasehold_core::error::EngineError;
use leasehold_core::time::TimestampMs;
use leasehold_core::wire::{Commands, Outcome, decode_request};

/// Runs [`Commands::encode`].
#[inline(never)]
pub fn encode_commands(deadline: TimestampMs, commands: &[&Command]) -> Result<Bytes, EngineError> {
    Commands::encode(deadline, commands)
}

/// Runs [`Commands::decode`].
#[inline(never)]
pub fn decode_commands(bytes: &[u8]) -> Result<Commands, EngineError> {
    Commands::decode(bytes)
}

/// Runs [`Outcome::encode_all`].
#[inline(never)]
pub fn encode_outcomes(outcomes: &[Outcome]) -> Result<Bytes, EngineError> {
    Outcome::encode_all(outcomes)
}

/// Runs [`Outcome::decode_all`].
#[inline(never)]
pub fn decode_outcomes(bytes: &[u8]) -> Result<Vec<Outcome>, EngineError> {
    Outcome::decode_all(bytes)
}

/// Decodes the command of a timer or an intent. Fails as [`decode_request`] does.
#[inline(never)]
pub fn decode_command(bytes: &[u8]) -> Result<Command, EngineError> {
    decode_request(bytes)
}
