//! Tests of access on a real engine with the memory store and injected time.

mod actors;
mod audit;
mod credentials;
mod declarations;
mod foreign;
mod limits;
mod live_actors;
mod people;
mod platform;
mod program;
mod receivers;
mod scopes;
mod secrets;
mod tasks;
mod two_worlds;
mod world;
