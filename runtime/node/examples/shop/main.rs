//! Durable actors: a cart that pays from a wallet, and transfers between wallets.

#![expect(clippy::print_stdout, reason = "an example shows its result")]

mod cart;
mod wallet;

use cart::{ADD, Cart, PAY};
use leasehold::{AskError, DurableActor, Node};
use wallet::{CREDIT, OFFER, Wallet};

#[tokio::main]
async fn main() -> Result<(), AskError> {
    let node = Node::builder().memory().open().await?;
    cart::serve(wallet::serve(node.worker("shop"))).start().await?;

    let (cart, ben) = (node.client().durable(Cart::at("ann")), node.client().durable(Wallet::at("ben")));
    println!("Ann has {} item", cart.ask(ADD, "tea".into()).await?);
    if let Err(error) = cart.ask(PAY, ()).await {
        println!("{error}");
    }
    ben.tell(CREDIT, 1000).await?;
    ben.ask(OFFER, ("ann".into(), 250)).await?;
    cart.ask(PAY, ()).await?;
    let (items, cents) = (cart.state().await?.items, node.client().durable(Wallet::at("ann")).state().await?.cents);
    println!("Ann has paid; her cart holds {items:?}, and her wallet {cents} cents");

    node.shutdown().await;
    Ok(())
}
