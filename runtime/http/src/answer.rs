//! Response types for handlers that return something other than JSON with the status 200.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, NoContent, Response};
use bytes::Bytes;
use serde::Serialize;

/// JSON, or the status 204 for `None`.
pub(crate) struct Maybe<T>(pub Option<T>);

impl<T: Serialize> IntoResponse for Maybe<T> {
    fn into_response(self) -> Response {
        self.0.map(Json).ok_or(NoContent).into_response()
    }
}

/// JSON with the status 201.
pub(crate) struct Created<T>(pub T);

impl<T: Serialize> IntoResponse for Created<T> {
    fn into_response(self) -> Response {
        (StatusCode::CREATED, Json(self.0)).into_response()
    }
}

/// A response with `Cache-Control: no-store`, for responses that contain a token.
pub(crate) struct Unstored<A>(pub A);

impl<A: IntoResponse> IntoResponse for Unstored<A> {
    fn into_response(self) -> Response {
        ([(CACHE_CONTROL, "no-store")], self.0).into_response()
    }
}

/// Bytes that a worker stored. A browser must not guess their type and run them.
pub(crate) struct Octets(pub Bytes);

impl Octets {
    pub const MEDIA: &str = "application/octet-stream";
}

impl IntoResponse for Octets {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, Self::MEDIA), (X_CONTENT_TYPE_OPTIONS, "nosniff")], self.0).into_response()
    }
}
