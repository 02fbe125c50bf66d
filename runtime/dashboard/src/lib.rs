//! The dashboard of Leasehold: pages of HTML over any engine, as a router for axum.
//!
//! ```text
//! request ─▶ gate (host, origin, caller) ─▶ route ─▶ handler(&Cx) ─▶ Reply ─▶ layout
//!                                                      │
//!                                                      ▼
//!                                               Guarded ─▶ Engine
//! ```
//!
//! Every view has its own URL, and every change is a `POST`, so the pages work without JavaScript. JavaScript adds live
//! updates, dialogs and keyboard shortcuts.
//!
//! A page reaches the engine only through `Guarded`, which checks the caller's permissions. So it cannot show or change
//! more than the API would.
//!
//! `Cx` is the context of a request (`context.rs`). Pages are built from the functions in `parts`, which they import
//! through `prelude.rs`.

mod assets;
mod cache;
mod context;
mod cookies;
mod fields;
mod gate;
mod layout;
mod links;
mod login;
mod options;
mod pages;
mod parts;
mod prelude;
mod reply;
mod route;
mod serve;
mod switch;
mod typed_time;
mod usage;

pub use options::Options;

use axum::Router;
use axum::extract::Request;
use leasehold_access::Access;
use std::sync::Arc;

/// Returns the dashboard, to be nested under any prefix. `access` holds the engine, and decides who may do what.
///
/// A [`leasehold_access::Caller`] among the extensions of a request takes the place of the login.
/// To recognise a trusted proxy, the router needs the extension `ConnectInfo<SocketAddr>`.
///
/// # Panics
///
/// If [`Options::check`] refuses the options.
pub fn router(access: Access, options: Options) -> Router {
    options.check().unwrap_or_else(|error| panic!("{error}"));
    let prefix = options.clean_prefix();
    let dashboard = Arc::new(serve::Dashboard::new(access, options));
    let all = axum::routing::any(move |request: Request| Box::pin(dashboard.clone().answer(request)));
    let router = Router::new().route(&format!("{prefix}/"), all.clone());
    let router = router.route(&format!("{prefix}/{{*rest}}"), all.clone());
    if prefix.is_empty() { router } else { router.route(&prefix, all) }
}

/// Returns the path of each route, and whether it accepts a `POST`. Tests use it to check that they cover all routes.
pub fn paths() -> Vec<(&'static str, bool)> {
    pages::routes().map(|route| (route.path, route.post.is_some())).collect()
}
