//! Live actors, fleets and events on nodes that share a memory store and are joined by pipes.

mod actor_handler;
mod cart;
mod cluster;
mod events;
mod fleets;
mod lifecycle;
mod live;
mod moves;
mod one_node;
mod rig;
mod rollback;
mod stop_hooks;
mod submissions;
