//! Reports a store that still waits for its switch of format.

use leasehold_backend::upgrade::{FORMAT, Remaining};
use leasehold_cli::doctor::Finding;

pub fn finding((format, remaining): (u32, &Remaining)) -> Finding {
    let nodes: Vec<String> = remaining.nodes.iter().map(|row| row.node.to_string()).collect();
    let (older, first) = if nodes.is_empty() {
        ("no node of an older program lives".to_owned(), "")
    } else {
        (format!("nodes of an older program: {}", nodes.join(", ")), "replace those nodes, then ")
    };
    Finding::warning(
        "format",
        format!("the store has format {format} and waits for its switch to {FORMAT}; {older}"),
        format!(
            "{first}run `leasehold migrate`; that ends the way back. A node outside a cluster switches as it starts"
        ),
    )
}
