//! Carries many calls over one byte stream. This is the protocol of [`Channel::Actors`](crate::Channel::Actors).
//!
//! An HTTP/2 stream for each call costs several times more than a live actor's method. Here the caller numbers its
//! calls, and each side writes all messages that have collected since its last write in one go.
//!
//! ```text
//!  caller                                 server
//!    ── call 7, call 8, cancel 5 ──────────▶    the handler, for each call
//!    ◀──────────────── answer 8, answer 7 ──
//! ```
//!
//! Neither side ever stops reading, so a handler that waits delays no other call. Nor does a large message, because it
//! is cut into pieces that take turns with the other messages.
//!
//! A server that is about to close says *goodbye*: it starts no further call, and lists those that it has started. The
//! caller can then send the others to another node, which it could not after a broken connection.
//!
//! Both ends run on the application's runtime, like the actors and their callers. On the node's own thread, nearly every
//! message would wake another thread, and travel in a packet of its own.
//!
//! | File | Job |
//! |---|---|
//! | `frames` | Writes and reads the messages |
//! | `caller` | Matches answers with their calls |
//! | `server` | Runs the handler for each call |

mod caller;
mod frames;
mod server;

pub(crate) use caller::Caller;
pub(crate) use server::serve;
