//! `POST /v1/admin/backup`: makes a consistent copy of the store, and streams it as the response.
//!
//! The caller cannot choose a path on the server: the copy is a temporary file.

use crate::api::Api;
use crate::body::NoBody;
use crate::error::Refusal;
use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use leasehold_core::error::EngineError;
use leasehold_operations::{Operation, row};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read, Seek};
use tokio::sync::OwnedMutexGuard;

pub(crate) static ROW: Operation = row!(maintenance backup: POST "/v1/admin/backup" [needs(Admin, Server), reads]);

pub(crate) const MEDIA: &str = "application/vnd.sqlite3";
const CHUNK_BYTES: u64 = 256 << 10;

/// A copy that is being sent. A copy takes as much disk space as the store, so only one may exist at a time.
struct Download {
    file: File,
    left: u64,
    /// The lock that keeps another backup from starting.
    _alone: OwnedMutexGuard<()>,
}

impl Download {
    /// Reads a chunk, and returns it with the rest of the download.
    ///
    /// The last chunk releases the file and the lock, so a caller that has received everything can start the next
    /// backup.
    fn next(mut self) -> io::Result<(Vec<u8>, Option<Self>)> {
        let mut chunk = vec![0; self.left.min(CHUNK_BYTES) as usize];
        self.file.read_exact(&mut chunk).inspect_err(|error| {
            tracing::warn!(
                %error,
                "a backup failed before it was complete; discard the partial download and take the backup again"
            );
        })?;
        self.left -= chunk.len() as u64;
        Ok((chunk, (self.left > 0).then_some(self)))
    }
}

fn failed(error: impl Display) -> Refusal {
    Refusal::coded(StatusCode::INTERNAL_SERVER_ERROR, "backup_failed", &error.to_string())
}

pub(crate) async fn handle(State(api): State<Api>, _: NoBody) -> Result<Response, Refusal> {
    let message = "this server cannot make backups; use the store's own tools, see docs/backup.md";
    let source = api.options.backup.as_ref();
    let source = source.ok_or_else(|| Refusal::coded(StatusCode::NOT_IMPLEMENTED, "backup_not_offered", message))?;

    let busy = |_| EngineError::ResourceExhausted { pool: "backups", max: 1, retry_after_ms: Some(1000) };
    let alone = api.backups.clone().try_lock_owned().map_err(busy)?;

    // Copy in a separate task that holds the lock, so that it finishes and cleans up even if the caller disconnects.
    let copying = source();
    let access = api.access.clone();
    let caller = api.caller.clone();
    let copying = async move { access.audited(&caller, ROW.name, String::new(), copying).await };
    let (file, alone) = tokio::spawn(async { (copying.await, alone) }).await.map_err(failed)?;

    let mut file = file?;
    let length = file.rewind().and_then(|()| file.metadata()).map_err(failed)?.len();
    let chunks = futures::stream::try_unfold(Some(Download { file, left: length, _alone: alone }), |rest| async {
        let Some(rest) = rest else { return Ok(None) };
        tokio::task::spawn_blocking(|| rest.next()).await?.map(Some)
    });
    let headers = [(CONTENT_TYPE, MEDIA), (CACHE_CONTROL, "no-store")];
    Ok((headers, [(CONTENT_LENGTH, length)], Body::from_stream(chunks)).into_response())
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::body::Body;
    use axum::http::{Method, Request, StatusCode};
    use std::io::Write;
    use std::sync::Arc;
    use tower::ServiceExt;

    const PATH: &str = "/v1/admin/backup";

    fn content() -> Vec<u8> {
        (0..200_000_u32).flat_map(u32::to_le_bytes).collect()
    }

    #[tokio::test]
    async fn a_backup_arrives_whole_and_one_at_a_time() {
        let api = Harness::with(|options| {
            options.backup = Some(Arc::new(|| {
                let mut file = tempfile::tempfile().unwrap();
                file.write_all(&content()).unwrap();
                Box::pin(async { Ok(file) })
            }));
        })
        .await;
        let unread = api.router.clone().oneshot(Request::post(PATH).body(Body::empty()).unwrap()).await;
        assert_eq!(api.send(Method::POST, PATH, None).await.status, StatusCode::TOO_MANY_REQUESTS);
        drop(unread);
        let answer = api.send(Method::POST, PATH, None).await;
        assert_eq!(answer.header("content-length"), Some("800000"));
        assert!(answer.bytes == content());
        let answer = api.send(Method::POST, PATH, Some(json!({"path": "copy.db"}))).await;
        assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY);
    }

    #[tokio::test]
    async fn a_server_without_backups_names_the_alternative() {
        let answer = Harness::new().await.send(Method::POST, PATH, None).await;
        assert_eq!(answer.status, StatusCode::NOT_IMPLEMENTED);
        assert!(answer.error().contains("docs/backup.md"));
    }
}
