//! The parts of the suite that need only Rust.

mod judge;
mod stage;
mod tree;
mod vectors;
