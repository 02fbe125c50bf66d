//! Compiles the Rust code of the manual as doc tests. `cargo xtask tidy` checks that this list is complete.

#[doc = include_str!("../../../README.md")]
mod readme {}

#[doc = include_str!("../../../docs/access.md")]
mod access {}

#[doc = include_str!("../../../docs/actors.md")]
mod actors {}

#[doc = include_str!("../../../docs/budgets.md")]
mod budgets {}

#[doc = include_str!("../../../docs/codec.md")]
mod codec {}

#[doc = include_str!("../../../docs/deploying-workflows.md")]
mod deploying_workflows {}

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

#[doc = include_str!("../../../docs/lanes.md")]
mod lanes {}

#[doc = include_str!("../../../docs/recipes/dead-letters.md")]
mod recipes_dead_letters {}

#[doc = include_str!("../../../docs/recipes/fan-out.md")]
mod recipes_fan_out {}

#[doc = include_str!("../../../docs/recipes/saga.md")]
mod recipes_saga {}

#[doc = include_str!("../../../docs/recipes/webhook.md")]
mod recipes_webhook {}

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

#[doc = include_str!("../../../docs/waiting.md")]
mod waiting {}

#[doc = include_str!("../../../docs/workers.md")]
mod workers {}
