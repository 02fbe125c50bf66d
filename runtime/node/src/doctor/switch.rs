//! Reports a store that still waits for its switch of format.

use leasehold_backend::upgrade::{FORMAT, OLDEST_SERVED_FORMAT, Remaining};
use leasehold_cli::doctor::Finding;

pub fn finding((format, remaining): (u32, &Remaining)) -> Finding {
    let nodes: Vec<String> = remaining.nodes.iter().map(|row| row.node.to_string()).collect();
    let (older, first) = if nodes.is_empty() {
        ("no node runs an older version".to_owned(), "")
    } else {
        (format!("nodes that run an older version: {}", nodes.join(", ")), "replace those nodes, then ")
    };
    let upgrader = if format < OLDEST_SERVED_FORMAT { "Any node of this version" } else { "A node outside a cluster" };
    Finding::warning(
        "format",
        format!("the store has format {format} and has not been upgraded to format {FORMAT}; {older}"),
        format!(
            "{first}run `leasehold migrate`; you cannot roll back to a version without format {FORMAT} after that. \
             {upgrader} upgrades the format when it starts"
        ),
    )
}
