//! Warns, for `leasehold doctor`, about a store that has not been switched to the current format yet.
//!
//! The *switch* is an upgrade that changes no record. It only locks out older versions of Leasehold.

use leasehold_backend::upgrade::{FORMAT, Remaining};
use leasehold_cli::doctor::Finding;

/// Builds the warning. `format` is the store's present format, and `remaining` lists the nodes of older versions.
pub fn finding((format, remaining): (u32, &Remaining)) -> Finding {
    let nodes: Vec<String> = remaining.nodes.iter().map(|row| row.node.to_string()).collect();
    let (older, first) = if nodes.is_empty() {
        ("no node runs an older version".to_owned(), "")
    } else {
        (format!("nodes that run an older version: {}", nodes.join(", ")), "stop those nodes, ")
    };
    Finding::warning(
        "format",
        format!("the store has format {format} and has not been upgraded to format {FORMAT}; {older}"),
        format!(
            "back up the store, {first}and run `leasehold migrate`; you cannot roll back to a version without format \
             {FORMAT} after that. Only a node outside a cluster upgrades the format when it starts"
        ),
    )
}
