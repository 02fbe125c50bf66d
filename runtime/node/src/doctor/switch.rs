//! Reports a store that still waits for its switch of format.

use leasehold_backend::upgrade::{FORMAT, Remaining};
use leasehold_cli::doctor::Finding;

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
