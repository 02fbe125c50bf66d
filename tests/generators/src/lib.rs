//! Draws random programs of calls for the core's walk, the simulation and the differential.
//!
//! A [`Chooser`] draws the next [`Call`]s from a [`Model`] of earlier results. The runner carries them out and
//! updates the model. A [`Profile`] sets the mix. The same seed and the same results give the same program.
//!
//! A new operation needs one entry in `choose/derived.rs`, and nothing in the runners.

// `select!` takes one step for each row of the table of operations.
#![recursion_limit = "512"]

pub mod arguments;
mod call;
mod choose;
mod dice;
pub mod ending;
mod held;
mod model;
mod shapes;
pub mod suspending;
#[cfg(test)]
mod tests;

pub use call::{Call, Reply};
pub use choose::{Batches, Chooser, Profile};
pub use dice::Dice;
pub use held::Held;
pub use model::{KnownWaitpoint, Model, State};
pub use shapes::Declared;

/// Operations that are never drawn, each with its reason.
pub const EXEMPT: &[(&str, &str)] =
    &[("shutdown_prepare", "it ends the engine's service; the differential calls it before a restart")];
