//! Proofs: tests that start the shipped server, break something while it works, and then audit its store.
//!
//! Each proof is a module and a subcommand of the program `proofs`. All stand on one [`rig`], which the benches of a
//! cluster use too.

mod cluster;
mod deploys;
mod failovers;
mod faults;
mod fires;
mod follow_ups;
mod footprint;
mod groups;
mod kills;
mod older;
mod options;
mod orders;
mod players;
mod proxies;
pub mod report;
pub mod rig;
mod upgrade;
mod wallets;

pub use options::Proof;

/// A result whose error is a message for people.
pub type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Runs a proof, and fails on any violation.
pub fn run(proof: &Proof) -> Fallible {
    rig::raise_handle_limit()?;
    match proof {
        Proof::Kills(args) => block_on(kills::run(args)),
        Proof::Faults(args) => faults::run(args),
        Proof::QuotaWorker { url } => block_on(faults::limited::work(url)),
        Proof::OverloadWorker(args) => block_on(faults::overload::worker::run(args)),
        Proof::Cluster(args) => block_on(cluster::run(args)),
        Proof::Upgrade(args) => block_on(upgrade::run(args)),
        Proof::Proxies(args) => block_on(proxies::run(args)),
        Proof::Orders(args) => block_on(orders::run(args)),
        Proof::OrderWorker(args) => block_on(orders::worker::run(args)),
        Proof::Deploys(args) => block_on(deploys::run(args)),
        Proof::DeployWorker { url, release } => block_on(deploys::worker::run(url, *release)),
        Proof::Wallets(args) => block_on(wallets::run(args)),
        Proof::WalletWorker { is_new, urls } => block_on(wallets::worker::run(*is_new, urls)),
        Proof::Players(args) => block_on(players::run(args)),
        Proof::PlayerNode(args) => block_on(players::node::run(args)),
        Proof::Failovers(args) => block_on(failovers::run(args)),
        Proof::Groups(args) => block_on(groups::run(args)),
        Proof::FollowUps(args) => block_on(follow_ups::run(args)),
        Proof::Fires(args) => block_on(fires::run(args)),
        Proof::Older(args) => block_on(older::run(args)),
        Proof::Footprint(args) => block_on(footprint::run(args)),
    }
}

fn block_on<T>(work: impl Future<Output = Fallible<T>>) -> Fallible<T> {
    leasehold::embed::runtime()?.block_on(work)
}
