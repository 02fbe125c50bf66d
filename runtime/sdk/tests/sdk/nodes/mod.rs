//! Live and keyed actors, fleets and events on nodes that share a memory store and are joined by pipes.

mod actor_handler;
mod cart;
mod events;
mod fleets;
mod keyed;
mod keyed_alone;
mod lifecycle;
mod live;
mod rig;
mod rollback;
mod stop_hooks;
mod submissions;
