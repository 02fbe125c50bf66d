//! Defines the extractor that gives a handler its lease and the embedded engine.

use super::extract::{Call, FromCall, Rejection};
use leasehold_actors::apps::fleet::HandlerContext;
use std::ops::Deref;

/// A handler's argument that reports progress and reads the engine's time. A remote worker has none.
///
/// ```
/// # use leasehold_sdk::Context;
/// async fn export(_: (), context: Context) -> anyhow::Result<()> {
///     context.progress(Some(50), Some("writing the rows".into())).await?;
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Context(pub HandlerContext);

impl Deref for Context {
    type Target = HandlerContext;

    fn deref(&self) -> &HandlerContext {
        &self.0
    }
}

impl FromCall for Context {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        call.context().cloned().map(Self)
    }
}
