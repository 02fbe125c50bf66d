//! Measures calls between two nodes of ractor_cluster, each in its own process.

use actors::{Ask, CALLERS, Counter, OtherNode, Outcome, TIMEOUT, loads};
use ractor::{Actor, ActorRef, RpcReplyPort, pg};
use ractor_cluster::{NodeServer, NodeServerMessage, RactorClusterMessage};
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

const GROUP: &str = "counters";

/// One set warms up, and each load has its own.
const ACTORS: usize = 4 * CALLERS as usize;

struct Count;

#[derive(RactorClusterMessage)]
enum Add {
    #[rpc]
    Ask(RpcReplyPort<u64>),
    #[rpc]
    AskText(String, RpcReplyPort<u64>),
    Tell,
}

impl Actor for Count {
    type Msg = Add;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Add>, (): ()) -> Outcome<u64> {
        pg::join(GROUP.to_owned(), vec![myself.get_cell()]);
        Ok(0)
    }

    async fn handle(&self, _: ActorRef<Add>, message: Add, count: &mut u64) -> Outcome<()> {
        *count += 1;
        match message {
            Add::AskText(text, _) if text.is_empty() => return Err("the text is empty".into()),
            Add::Ask(port) | Add::AskText(_, port) => port.send(*count)?,
            Add::Tell => {}
        }
        Ok(())
    }
}

#[derive(Clone)]
struct Address(ActorRef<Add>);

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        let message = |port| if let Ask::Text(text) = ask { Add::AskText(text, port) } else { Add::Ask(port) };
        let reply = self.0.call(message, Some(TIMEOUT)).await.map_err(|error| error.to_string())?;
        Ok(reply.success_or("no reply")?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.cast(Add::Tell).map_err(|error| error.to_string())?)
    }
}

#[tokio::main]
async fn main() -> Outcome<()> {
    if std::env::args().nth(1).is_some_and(|argument| argument == "serve") {
        for _ in 0..ACTORS {
            Actor::spawn(None, Count, ()).await?;
        }
        return OtherNode::serve(&listen("owner").await?.1.to_string()).await;
    }

    let (_other, port) = OtherNode::start(&["serve"])?;
    let (node, _) = listen("caller").await?;
    ractor_cluster::client_connect(&node, (Ipv4Addr::LOCALHOST, port.parse()?)).await?;

    let mut counters = remote_counters().await?;
    loads::between_nodes(|| std::future::ready(Ok(counters.split_off(counters.len() - CALLERS as usize)))).await?;
    println!("done");
    Ok(())
}

/// Starts a node on a free port.
async fn listen(name: &str) -> Outcome<(ActorRef<NodeServerMessage>, u16)> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    let server = NodeServer::new(port, "bench".to_owned(), name.to_owned(), "localhost".to_owned(), None, None);
    Ok((Actor::spawn(None, server.with_listen_addr(Ipv4Addr::LOCALHOST.into()), ()).await?.0, port))
}

async fn remote_counters() -> Outcome<Vec<Address>> {
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        let members = pg::get_members(&GROUP.to_owned());
        if members.len() == ACTORS {
            return Ok(members.into_iter().map(|cell| Address(cell.into())).collect());
        }
        // tidy: sleep because the members of the group arrive in the background
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Err("the other node's actors have not appeared".into())
}
