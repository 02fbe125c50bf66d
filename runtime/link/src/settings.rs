//! Defines the limits of a [`Link`](crate::Link) from one node to another, and the HTTP/2 settings that follow from
//! them.
//!
//! The limits keep a slow node from exhausting the caller's memory. Each of a link's channels is one connection,
//! which carries calls and [standing questions](crate) once both nodes have proved that they know the cluster's secret.

use std::time::Duration;

/// The unanswered calls of one channel.
pub const CALLS_MAX: usize = 1024;
/// The bytes of the unanswered calls of one channel. One larger request may go alone.
pub const CALL_BYTES_MAX: usize = 16 << 20;
/// The standing questions of one channel in [`Pool::Requests`](crate::Pool::Requests).
pub const QUESTIONS_MAX: usize = 32_768;
/// The standing questions of one channel in [`Pool::Subscriptions`](crate::Pool::Subscriptions). That is one for each
/// actor of 16 kinds, at the default limit of a kind.
pub const SUBSCRIPTIONS_MAX: usize = 1 << 20;
/// The bytes of one request or answer.
pub const MESSAGE_BYTES_MAX: usize = 128 << 20;

/// The time for connecting, TLS and the proof together.
pub(crate) const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// The pause after a failure to connect or to accept.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The bytes that an unread stream of answers holds at the caller.
const ANSWER_WINDOW_BYTES: u32 = 1 << 20;
/// The bytes of one request that may be on their way before the server reads them.
const REQUEST_WINDOW_BYTES: u32 = 4 << 20;
/// The largest window of HTTP/2. Only 2,048 full and unread streams together can use it up.
const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;
const FRAME_BYTES: u32 = 128 << 10;
const HEADER_BYTES: u32 = 16 << 10;
/// The most open streams of a connection. It is twice the number of limited requests, to leave room for the cluster's
/// own, and for streams whose reset is still on its way.
const STREAMS_MAX: u32 = 2 * (CALLS_MAX + QUESTIONS_MAX + SUBSCRIPTIONS_MAX) as u32;
/// The reset streams that a connection remembers. A late frame of a forgotten one costs one more reset.
const RESETS_KEPT: usize = 1024;

/// Applies the settings of both sides. The builders of h2 share no trait.
///
/// The peer is proven, so h2's guards against floods of resets and small frames are off.
/// Reset streams are forgotten by count alone, because h2 reads their age from the machine's clock.
macro_rules! builder {
    ($side:ident, $window:expr) => {{
        let mut builder = h2::$side::Builder::new();
        builder
            .initial_window_size($window)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES)
            .max_header_list_size(HEADER_BYTES)
            .max_concurrent_reset_streams(RESETS_KEPT)
            .reset_stream_duration(Duration::MAX)
            .max_local_error_reset_streams(None)
            .max_pending_accept_reset_streams(usize::MAX)
            .data_frame_budget(usize::MAX);
        builder
    }};
}

pub(crate) fn client() -> h2::client::Builder {
    let mut builder = builder!(client, ANSWER_WINDOW_BYTES);
    builder.enable_push(false).initial_max_send_streams(STREAMS_MAX as usize);
    builder
}

pub(crate) fn server() -> h2::server::Builder {
    let mut builder = builder!(server, REQUEST_WINDOW_BYTES);
    builder.max_concurrent_streams(STREAMS_MAX);
    builder
}
