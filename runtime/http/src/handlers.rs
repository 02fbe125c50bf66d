//! Writes the handlers that only translate a request into one call of the engine.

/// Defines `operation::handle` for each row. The first word names the [`Api`](crate::api::Api) for all rows.
///
/// ```text
/// operation(Extractor<Type>(pattern), ..) calls(argument, ..) -> Response = |outcome| response;
/// ```
///
/// * The extractors read the request in their order. With the response type they describe the route in OpenAPI.
/// * `Target(id = body.execution_id)` refuses a body whose field names another id than the path. So does `FlowTarget`.
/// * `calls` has the arguments of the engine's method `operation`.
/// * Without `= |outcome| response`, the response is `Json(outcome.into())`.
/// * A `?` in an argument or in the response refuses the request.
macro_rules! handlers {
    ($api:ident; $(
        $name:ident($($extractor:ident $(<$read:ty>)? $(($value:tt $(= $repeated:expr)?))?),* $(,)?)
        calls $arguments:tt -> $answer:ty $(= |$outcome:pat_param| $response:expr)?;
    )*) => {$(
        pub(crate) async fn $name(
            axum::extract::State($api): axum::extract::State<$crate::api::Api>,
            $($extractor $(($value))?: $extractor $(<$read>)?),*
        ) -> Result<$answer, $crate::error::Refusal> {
            $($($($extractor($value).agreeing($repeated.as_deref())?;)?)?)*
            handlers!(@respond $api.engine.$name $arguments.await? $(, $outcome => $response)?)
        }

        pub(crate) mod $name {
            pub(crate) use super::$name as handle;
        }
    )*};
    (@respond $call:expr) => {
        Ok(axum::Json($call.into()))
    };
    (@respond $call:expr, $outcome:pat => $response:expr) => {{
        let $outcome = $call;
        Ok($response)
    }};
}

/// Declares request bodies with the default limit. An `optional` body may be empty, which means its default.
macro_rules! requests {
    (optional: $($request:ty),+) => {$(
        impl $crate::body::Requested for $request {
            fn when_empty() -> Option<Self> {
                Some(Self::default())
            }
        }
    )+};
    ($($request:ty),+) => {$(
        impl $crate::body::Requested for $request {}
    )+};
}

pub(crate) use {handlers, requests};
