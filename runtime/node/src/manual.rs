//! Compiles the Rust code of the manual as doc tests. `cargo xtask tidy` checks that this list is complete.

#[doc = include_str!("../../../README.md")]
mod readme {}

#[doc = include_str!("../../../docs/actors.md")]
mod actors {}

#[doc = include_str!("../../../docs/budgets.md")]
mod budgets {}

#[doc = include_str!("../../../docs/client.md")]
mod client {}

#[doc = include_str!("../../../docs/durable-actors.md")]
mod durable_actors {}

#[doc = include_str!("../../../docs/embedding.md")]
mod embedding {}

#[doc = include_str!("../../../docs/events.md")]
mod events {}

#[doc = include_str!("../../../docs/handlers.md")]
mod handlers {}

#[doc = include_str!("../../../docs/http.md")]
mod http {}

#[doc = include_str!("../../../docs/keys.md")]
mod keys {}

#[doc = include_str!("../../../docs/retries.md")]
mod retries {}

#[doc = include_str!("../../../docs/schedules.md")]
mod schedules {}

#[doc = include_str!("../../../docs/steps.md")]
mod steps {}

#[doc = include_str!("../../../docs/streams.md")]
mod streams {}

#[doc = include_str!("../../../docs/testing.md")]
mod testing {}

#[doc = include_str!("../../../docs/transactions.md")]
mod transactions {}

#[doc = include_str!("../../../docs/tutorial.md")]
mod tutorial {}

#[doc = include_str!("../../../docs/workers.md")]
mod workers {}
