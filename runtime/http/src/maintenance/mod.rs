//! Routes that inspect and maintain the engine.

pub(crate) mod backup;
pub(crate) mod capabilities;
pub(crate) mod ping;
pub(crate) mod prepare;
pub(crate) mod server_time_ms;
pub(crate) mod shutdown_prepare;

// Operations that share the route of another.
pub(crate) use ping as backend_label;
