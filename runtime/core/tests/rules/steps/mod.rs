//! Journals: writes, parks, messages, children, unwinding, restarts and replays.

mod adoption;
mod children;
mod fixture;
mod hooks;
mod kept;
mod linger;
mod messages;
mod park;
mod posts;
mod rate_limits;
mod replay;
mod restart;
mod retention;
mod succession;
mod unwinding;
mod walk;
mod write;
