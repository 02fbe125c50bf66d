//! The live actors of the proof, in two releases. The second has a new field in the state and in the argument.

use super::events::{Event, Moved, Observer};
use crate::Fallible;
use leasehold::embed::LiveValue;
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node, Stored, Topic};
use serde::{Deserialize, Serialize};

/// The number of players, and of witnesses.
pub const PLAYERS: u64 = 18;

const TOLD: Method<Witness, Moved> = Method::new("told");

/// A player's stored state in one release of the program.
pub trait Release: LiveValue + Clone + Default + Sync {
    type Move: LiveValue;

    const MOVE: Method<Player<Self>, Self::Move, Moved> = Method::new("move");
    const READ: Method<Player<Self>, (), Self> = Method::new("read");
    const MOVES: Topic<Player<Self>, Moved> = Topic::new("moves");

    fn new_move(id: u64) -> Self::Move;

    /// Counts a move of this player, and prints [`Event::Ran`].
    fn apply(&mut self, player: u64, step: Self::Move) -> Moved;
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct OldProfile {
    count: u64,
    last: u64,
}

#[derive(Serialize, Deserialize)]
pub struct OldMove {
    id: u64,
}

impl Release for OldProfile {
    type Move = OldMove;

    fn new_move(id: u64) -> OldMove {
        OldMove { id }
    }

    fn apply(&mut self, player: u64, OldMove { id }: OldMove) -> Moved {
        Event::Ran { player, id, previous: self.last, boost: 0 }.print();
        self.count += 1;
        self.last = id;
        Moved { player, id, count: self.count }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Profile {
    pub count: u64,
    /// The id of the last move, from which the audit follows all moves backwards.
    pub last: u64,
    /// An old node must preserve this field when a player moves there during the deploy.
    #[serde(default)]
    pub boosts: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Move {
    id: u64,
    #[serde(default)]
    boost: u64,
}

impl Release for Profile {
    type Move = Move;

    fn new_move(id: u64) -> Move {
        Move { id, boost: 1 }
    }

    fn apply(&mut self, player: u64, Move { id, boost }: Move) -> Moved {
        Event::Ran { player, id, previous: self.last, boost }.print();
        self.count += 1;
        self.last = id;
        self.boosts += boost;
        Moved { player, id, count: self.count }
    }
}

pub struct Player<R: Release> {
    number: u64,
    profile: Stored<R>,
}

impl<R: Release> LiveActor for Player<R> {
    const NAME: &'static str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Event::Started.print();
        Ok(Self { number: context.key().parse()?, profile: context.stored().await? })
    }
}

async fn make_move<R: Release>(me: &mut Live<Player<R>>, step: R::Move) -> Fallible<Moved> {
    let player = me.number;
    let moved = me.profile.update(|profile| profile.apply(player, step))?;
    me.publish(R::MOVES, moved);
    me.tell(Witness::at(witness_of(moved.id).to_string()), TOLD, moved)?;
    Ok(moved)
}

async fn read<R: Release>(me: &mut Live<Player<R>>, (): ()) -> Fallible<R> {
    Ok(R::clone(&me.profile))
}

/// Returns the number of the witness that is told about a move.
pub const fn witness_of(id: u64) -> u64 {
    id % PLAYERS
}

/// Prints the moves that players tell it about.
struct Witness;

impl LiveActor for Witness {
    const NAME: &'static str = "witness";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self)
    }
}

async fn told(_: &mut Live<Witness>, moved: Moved) -> Fallible {
    Event::Seen(Observer::Witness, moved).print();
    Ok(())
}

pub fn register<R: Release>(node: &Node) -> Fallible {
    node.live_actor::<Player<R>>().method(R::MOVE, make_move::<R>).method(R::READ, read::<R>).start()?;
    Ok(node.live_actor::<Witness>().method(TOLD, told).start()?)
}
