//! Live actors: structs in memory, one for each key in the whole cluster. [`LiveActor`] is the place to start.

mod actor;
mod builder;
mod context;
mod error;
mod handle;
mod method;
mod remote;
mod stored;
mod topic;

pub use actor::LiveActor;
pub use builder::LiveActorBuilder;
pub use context::{Live, LiveContext};
pub use error::LiveError;
pub use handle::{LiveAsk, LiveHandle};
pub use leasehold_actors::apps::live::StopReason;
pub use method::{Later, LiveMethodFn};
pub use stored::Stored;
pub use topic::{Gap, Subscriber, Topic};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// An argument or a result of a live actor's method. It is encoded only on its way to another node.
///
/// A value that survives JSON arrives unchanged. As in JSON, `Some(None)` arrives as `None`, and a `#[serde(skip)]`
/// field as its default. A `TestNode` logs a warning for a value that would fail.
///
/// During a deploy, an old node rejects an argument with a field that it does not know, unless that field is `None`.
/// The call is then retried until its timeout. Under `tag`, `untagged` and `flatten`, serde drops unknown fields instead.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be sent to or from a live actor",
    note = "derive `serde::Serialize` and `serde::Deserialize`, and use owned types such as `String`",
    note = "do not put `anyhow::Result` or `Later` into a `Method`: only its function returns those"
)]
pub trait LiveValue: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> LiveValue for T {}
