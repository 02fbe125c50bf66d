//! Derives a route's OpenAPI description from its handler's signature, so that the document always matches the code.

use crate::answer::{Created, Maybe, Octets, Unstored};
use crate::api::{Api, Server};
use crate::body::{Body, Headed, NoBody, Requested};
use crate::error::Refusal;
use crate::path::{FlowTarget, Segments, Target};
use crate::query::Query;
use crate::serve::Closing;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::NoContent;
use axum::{Extension, Json};
use leasehold_wire::openapi::{Content, Endpoint, Shape};
use utoipa::ToSchema;

/// The type of an argument or of the result of a handler. It adds what it knows to the route's description.
pub(crate) trait Part {
    fn describe(_endpoint: &mut Endpoint) {}
}

impl Part for State<Api> {}
impl Part for State<Server> {}
impl Part for Option<Extension<Closing>> {}
impl Part for NoBody {}
impl Part for Target {}
impl Part for FlowTarget {}
impl<T> Part for Segments<T> {}
impl<T> Part for Headed<T> {}

impl<T: ToSchema> Part for Query<T> {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.query = Some(Shape::of::<T>());
    }
}

impl<T: Requested + ToSchema> Part for Body<T> {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.body = Some(Shape::of::<T>());
        endpoint.is_body_required = !T::MAY_BE_EMPTY;
    }
}

impl<T: ToSchema> Part for Json<T> {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.answers.push((200, Content::Json(Shape::of::<T>())));
    }
}

impl<T: ToSchema> Part for Created<T> {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.answers.push((201, Content::Json(Shape::of::<T>())));
    }
}

/// A handler that chooses its own status returns 201 if it created something, and otherwise 200.
impl<T: ToSchema> Part for (StatusCode, Json<T>) {
    fn describe(endpoint: &mut Endpoint) {
        Json::<T>::describe(endpoint);
        Created::<T>::describe(endpoint);
    }
}

impl Part for NoContent {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.answers.push((204, Content::Empty));
    }
}

impl<T: ToSchema> Part for Maybe<T> {
    fn describe(endpoint: &mut Endpoint) {
        Json::<T>::describe(endpoint);
        NoContent::describe(endpoint);
    }
}

impl Part for Octets {
    fn describe(endpoint: &mut Endpoint) {
        endpoint.answers.push((200, Content::Media(Self::MEDIA)));
    }
}

impl<A: Part> Part for Unstored<A> {
    fn describe(endpoint: &mut Endpoint) {
        A::describe(endpoint);
    }
}

impl<A: Part> Part for Result<A, Refusal> {
    fn describe(endpoint: &mut Endpoint) {
        A::describe(endpoint);
    }
}

/// A handler with the arguments `A`.
pub(crate) trait Signature<A> {
    /// Adds the handler's types to the endpoint.
    fn described(&self, endpoint: Endpoint) -> Endpoint;
}

macro_rules! signatures {
    ($(($($argument:ident),+))+) => {$(
        impl<F: Fn($($argument),+) -> R, R: Future<Output: Part>, $($argument: Part),+> Signature<($($argument,)+)> for F {
            fn described(&self, mut endpoint: Endpoint) -> Endpoint {
                $($argument::describe(&mut endpoint);)+
                R::Output::describe(&mut endpoint);
                endpoint
            }
        }
    )+};
}

signatures! { (A) (A, B) (A, B, C) (A, B, C, D) }
