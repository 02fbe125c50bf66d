//! Operations on the engine as a whole.

pub mod backend_label;
pub mod capabilities;
pub mod ping;
pub mod prepare;
pub mod server_time_ms;
pub mod shutdown_prepare;
