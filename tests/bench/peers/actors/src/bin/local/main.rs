//! Measures one load of one system, so that none inherits the memory or the tasks of another.

mod bare_task;
mod ours;
mod topic;
mod with_actix;
mod with_kameo;
mod with_ractor;

use actors::{Outcome, measure};

fn main() -> Outcome<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    run(&arguments)?;
    println!("done");
    Ok(())
}

fn run(arguments: &[&str]) -> Outcome<()> {
    if arguments == ["actix"] {
        return actix::System::new().block_on(measure(with_actix::new));
    }

    tokio::runtime::Runtime::new()?.block_on(async {
        match *arguments {
            ["ractor"] => measure(with_ractor::new).await,
            ["kameo"] => measure(with_kameo::new).await,
            ["task"] => measure(bare_task::new).await,
            ["broadcast"] => topic::with_broadcast().await,
            ["leasehold"] => ours::in_one_node().await,
            ["leasehold", "topic"] => ours::topic().await,
            ["leasehold", "many", count] => ours::many(count.parse()?).await,
            ["leasehold", "remote", url] => ours::between_nodes(url).await,
            ["leasehold", "flood", url] => ours::flood(url).await,
            ["leasehold", "serve", url] => ours::serve(url).await,
            _ => Err(format!("unknown arguments {arguments:?}").into()),
        }
    })
}
