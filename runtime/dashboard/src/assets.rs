//! Serves the style sheet, the script, the font and the icon from the binary, under a hash of their content.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use sha2::{Digest, Sha256};
use std::sync::LazyLock;

const STYLE: &str = concat!(
    include_str!("../assets/app.css"),
    include_str!("../assets/execution.css"),
    include_str!("../assets/pages.css")
);

const SCRIPT: &str = concat!(
    include_str!("../assets/vendor/htmx.min.js"),
    "\n",
    include_str!("../assets/app.js"),
    include_str!("../assets/execution.js")
);

/// The name, the media type and the content of each file.
static FILES: [(&str, &str, &[u8]); 6] = [
    ("app.css", "text/css; charset=utf-8", STYLE.as_bytes()),
    ("app.js", "text/javascript; charset=utf-8", SCRIPT.as_bytes()),
    ("logo.svg", "image/svg+xml", include_bytes!("../assets/logo.svg")),
    ("inter.woff2", "font/woff2", include_bytes!("../assets/vendor/inter.woff2")),
    ("inter.LICENSE", "text/plain; charset=utf-8", include_bytes!("../assets/vendor/inter.LICENSE")),
    ("htmx.LICENSE", "text/plain; charset=utf-8", include_bytes!("../assets/vendor/htmx.LICENSE")),
];

/// The folder's name is one hash of all files, so the style sheet can refer to the font by a relative URL.
static FOLDER: LazyLock<String> = LazyLock::new(|| {
    let hash = FILES.iter().fold(Sha256::new(), |hash, (_, _, content)| hash.chain_update(content)).finalize();
    format!("/assets/{:016x}/", hash.iter().take(8).fold(0, |all, byte| (all << 8) | u64::from(*byte)))
});

/// Returns the path of a file below the prefix.
pub(crate) fn path(name: &str) -> String {
    format!("{}{name}", *FOLDER)
}

/// Serves a file. During an upgrade, a page from another node may use another hash. The browser must not cache that
/// response, because it has the wrong content for that URL.
pub(crate) fn serve(path: &str) -> Option<Response> {
    let (_, wanted) = path.strip_prefix("/assets/")?.split_once('/')?;
    let (_, kind, content) = FILES.iter().find(|(name, ..)| *name == wanted)?;
    let keep = if path.starts_with(&*FOLDER) { "public, max-age=31536000, immutable" } else { "no-store" };
    Some(([(CONTENT_TYPE, *kind), (CACHE_CONTROL, keep)], *content).into_response())
}
