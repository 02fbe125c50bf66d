//! Tests of access on a real engine with the memory store and injected time.

mod credentials;
mod foreign;
mod limits;
mod program;
mod scopes;
mod secrets;
mod tasks;
mod two_worlds;
mod world;
