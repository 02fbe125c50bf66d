//! Measures one system, so that none inherits the memory or the tasks of another.
//!
//! With `--one-thread` as its first argument, actors and callers share one thread, as they always do in actix.

mod bare_task;
mod ours;
mod ours_in_cluster;
mod topic;
mod with_actix;
mod with_kameo;
mod with_ractor;

use actors::{Library, Outcome, Registry, loads};
use tokio::runtime::Builder;

fn main() -> Outcome<()> {
    let mut arguments: Vec<_> = std::env::args().skip(1).collect();
    let is_one_thread = arguments.first().is_some_and(|first| first == "--one-thread");
    arguments.drain(..usize::from(is_one_thread));

    if arguments == ["actix"] {
        // Its actors need the thread's `LocalSet`.
        actix::System::new().block_on(async { actix::spawn(without_keys(with_actix::Actix)).await })??;
    } else if arguments == ["actix", "new"] {
        actix::System::new().block_on(async { actix::spawn(loads::new_actors(&with_actix::Actix)).await })??;
    } else {
        let mut builder = if is_one_thread { Builder::new_current_thread() } else { Builder::new_multi_thread() };
        // The main thread is not one of Tokio's workers, so each of its calls would wait for another thread.
        builder.enable_all().build()?.block_on(async { tokio::spawn(run(arguments)).await })??;
    }
    println!("done");
    Ok(())
}

async fn run(arguments: Vec<String>) -> Outcome<()> {
    match *arguments.iter().map(String::as_str).collect::<Vec<_>>() {
        ["ractor"] => with_keys(with_ractor::Ractor).await,
        ["kameo"] => with_keys(with_kameo::Kameo).await,
        ["task"] => without_keys(bare_task::BareTask).await,
        ["ractor", "new"] => loads::new_actors(&with_ractor::Ractor).await,
        ["kameo", "new"] => loads::new_actors(&with_kameo::Kameo).await,
        ["task", "new"] => loads::new_actors(&bare_task::BareTask).await,
        ["leasehold", "new"] => ours::new_actors().await,
        ["broadcast"] => topic::with_broadcast().await,
        ["leasehold"] => ours::in_one_node().await,
        ["leasehold", "pure"] => ours::with_pure_methods().await,
        ["leasehold", "topic"] => ours::topic().await,
        ["leasehold", "many", count] => ours::many(count.parse()?).await,
        ["leasehold", "remote", url] => ours_in_cluster::between_nodes(url).await,
        ["leasehold", "outbox", url] => ours_in_cluster::between_actors(url).await,
        ["leasehold", "flood", url] => ours_in_cluster::flood(url).await,
        ["leasehold", "serve", url] => ours_in_cluster::serve(url).await,
        _ => Err(format!("unknown arguments {arguments:?}").into()),
    }
}

async fn with_keys(library: impl Registry) -> Outcome<()> {
    loads::by_handle(&library).await?;
    loads::by_key(&library).await?;
    loads::others(&library).await
}

async fn without_keys(library: impl Library) -> Outcome<()> {
    loads::by_handle(&library).await?;
    loads::others(&library).await
}
