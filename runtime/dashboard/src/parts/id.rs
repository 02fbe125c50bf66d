//! Renders ids so that they can be pasted into the command line.

use leasehold_core::ids::ExecutionId;
use maud::{Html, html};

/// Renders an id of which only the end is visible. Selecting or copying it gives the whole id.
///
/// The end is the useful part, because ids that were created together start with the same time. Put the id outside a
/// link where possible, so that one click selects it.
pub(crate) fn clipped(id: &str) -> Html {
    // The style sheet clips the start by laying the box out from right to left. `bdi` keeps the text in its order.
    html! { code.id title=(id) { bdi { (id) } } }
}

/// Renders an execution's id in the form `fp68-UUID`, which needs no quotes in a shell.
pub(crate) fn short_id(id: ExecutionId) -> Html {
    clipped(&id.plain())
}
