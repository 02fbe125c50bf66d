//! The parts of the suite that need only Rust.

mod errands;
mod judge;
mod stage;
mod tree;
mod vectors;
