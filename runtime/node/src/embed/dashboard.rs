//! Serves the dashboard inside your own axum application, under any prefix.
//! To serve the API, health checks and metrics too, use [`HttpApi`](crate::HttpApi).
//!
//! ```no_run
//! use leasehold::Node;
//! use leasehold::embed::dashboard::{self, AccessOptions};
//!
//! # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::builder().sqlite("work.db").open().await?;
//! let mut access = AccessOptions::default();
//! access.token = Some(token);
//! let app = axum::Router::new().nest_service("/admin/jobs", dashboard::router(node.engine().clone(), access));
//! axum::serve(tokio::net::TcpListener::bind("127.0.0.1:3000").await?, app).await?;
//! # Ok(())
//! # }
//! ```
//!
//! With a token, people log in with it or with an API key. **Without one, whoever reaches the pages may do everything.**
//! Without any login, add your host name to [`Options::hosts`].
//!
//! To use your own login, put [`Caller::person`] into the extensions of each authenticated request, and reject all
//! other requests yourself.
//!
//! This module needs the Cargo feature `dashboard`, which is on by default.

pub use leasehold_access::{AccessOptions, Caller, Grant, GrantTerms, Proxy};
pub use leasehold_dashboard::Options;

use crate::health::with_keys;
use axum::Router;
use leasehold_access::Access;
use leasehold_actors::EngineHandle;
use leasehold_http::Pages;
use std::sync::Arc;

/// Returns the pages of a node. They are served at `/`, so nest them with `nest_service`.
pub fn router(engine: EngineHandle, access: AccessOptions) -> Router {
    router_with(engine, access, Options::default())
}

/// Returns the pages of [`router`] with further settings.
pub fn router_with(engine: EngineHandle, access: AccessOptions, options: Options) -> Router {
    let access = with_keys(&engine, access);
    leasehold_dashboard::router(Access::new(Arc::new(engine), access), options)
}

/// Returns the value for [`leasehold_http::HttpOptions::pages`], which serves the pages beside the API.
///
/// The default prefix is `/ui`.
#[doc(hidden)]
pub fn pages(mut options: Options) -> Pages {
    let words: Vec<_> = options.prefix.split('/').filter(|word| !word.is_empty()).collect();
    options.prefix = if words.is_empty() { "/ui".to_owned() } else { format!("/{}", words.join("/")) };
    Pages::new(options.prefix.clone(), move |access| leasehold_dashboard::router(access, options.clone()))
}
