//! Generates one HTTP route for each row of the table of operations, `runtime/operations/src/table.rs`.
//!
//! A row may name a *form*, such as `json(..)` or `by_hand`, which says how its arguments and outcome map to JSON. The
//! header of the table explains the forms.

use crate::api::Api;
use crate::arguments::{self, Given, given};
use crate::error::Refusal;
use crate::routes::Routes;
use crate::serve::feed::Seat;
use crate::serve::{Closing, blocks};
use crate::trace::Traced;
use crate::verbatim;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures::TryStream;
use futures::future::{BoxFuture, Either, select};
use leasehold_contract::table_prelude::*;
use leasehold_core::error::Entity;
use leasehold_operations::{Operation, named};
use leasehold_wire::openapi::Endpoint;
#[cfg_attr(not(test), expect(clippy::wildcard_imports, reason = "the rows name these types"))]
use leasehold_wire::*;
use std::any::Any;
use std::pin::pin;

/// Mounts the route of one row. Each arm of the macro handles one form.
macro_rules! route {
    // The handler is written by hand, in the module of the row's concern.
    ($routes:ident, by_hand; $kind:ident $concern:ident::$name:ident $($signature:tt)*) => {
        $routes.add(row!($name), crate::$concern::$name)
    };
    // A variant of another operation uses that operation's route.
    ($routes:ident, like($other:ident); $($row:tt)*) => {};

    // `json(Request, Answer)`: types of `leasehold-wire` are converted to the parameters and from the outcome.
    ($routes:ident, json($request:ty, $answer:ty);
        $kind:ident $concern:ident::$name:ident($($parameter:ident: $type:ty),*) -> $outcome:ty
    ) => {{
        let handler = |State(api): State<Api>, request: Request| async move {
            let ($($parameter),*) = arguments::converted::<$request, ($($type),*)>(row!($name), request, &api).await?;
            Ok::<_, Refusal>(Json(<$answer>::from(api.engine.$name($($parameter),*).await?)))
        };
        let endpoint = Endpoint::of(row!($name)).converted::<$request, ($($type),*), $answer>();
        $routes.mount(row!($name), endpoint, handler);
    }};
    // `json(Answer)` and `lookup(Answer, Entity)`: all parameters are in the path. A lookup turns `None` into a 404.
    ($routes:ident, $json_or_lookup:ident($answer:ty $(, $entity:ident)?);
        $kind:ident $concern:ident::$name:ident($($parameter:ident: $type:ty),*) -> $outcome:ty
    ) => {{
        let handler = |State(api): State<Api>, request: Request| async move {
            #[allow(unused_variables, reason = "some paths have no parameter")]
            let route = arguments::in_path(row!($name), request, &api).await?;
            let outcome = api.engine.$name($(route.parameter(stringify!($parameter))?),*).await?;
            $(let outcome = outcome.ok_or(EngineError::not_found(Entity::$entity))?;)?
            Ok::<_, Refusal>(Json(<$answer>::from(outcome)))
        };
        $routes.mount(row!($name), Endpoint::of(row!($name)).answering::<$answer>(), handler);
    }};

    // In the remaining arms, the row's own types are the JSON. `send_to_actor` needs a separate arm, because each
    // message has its own error.
    ($routes:ident, sent_by_hand; call streams::send_to_actor $($signature:tt)*) => {{
        let row = row!(send_to_actor);
        let handler = move |State(api): State<Api>, trace: Traced, request: Request| async move {
            let args = given(row, request, &api).await?.read()?;
            crate::actors::send(&api, &trace, args).await.map(Json)
        };
        $routes.mount(row, Endpoint::of(row).typed::<SendToActor, SendToActorAnswer>(), handler);
    }};
    // A feed is served as server-sent events. Its `Seat` is the permission to occupy a connection, and also resumes the
    // feed from the request's `Last-Event-ID`.
    ($routes:ident, ; feed $concern:ident::$name:ident($args:ident: $type:ty) -> $outcome:ty) => {{
        let handler = |State(api): State<Api>, request: Request| async move {
            let seat = Seat::take(&request)?;
            let mut args = given(row!($name), request, &api).await?.read()?;
            seat.resume::<$type, <$outcome as TryStream>::Ok>(&mut args)?;
            seat.serve::<$type, _>(api.engine.$name(args).await)
        };
        let endpoint = Endpoint::of(row!($name)).typed::<$type, <$outcome as TryStream>::Ok>();
        $routes.mount(row!($name), endpoint.streamed(), handler);
    }};
    // Any other row is a plain call with one response.
    ($routes:ident, $(sent_by_hand)?;
        $kind:ident $concern:ident::$name:ident($args:ident: $type:ty) -> $outcome:ty
    ) => {
        mount_call($routes, row!($name), Endpoint::of(row!($name)).typed::<$type, $outcome>(), |api, given| {
            Box::pin(async move {
                let mut args: $type = given.read()?;
                prepare_policies(&mut args)?;
                Ok(Json(api.engine.$name(args).await?).into_response())
            })
        })
    };
}

/// Looks up the row of an operation at compile time.
macro_rules! row {
    ($name:ident) => {
        const { named(stringify!($name)) }
    };
}

/// Receives the whole table, and defines `mount`.
macro_rules! routes {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident $parameters:tt -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters {$(
        $(#[$getter_doc:meta])+ $getter:ident() -> $value:ty: GET $getter_path:literal $getter_attributes:tt;
    )*})?)*) => {
        /// Adds the route of each row.
        #[allow(unused_parens, reason = "one parameter is no tuple")]
        pub(crate) fn mount(routes: &mut Routes) {$(
            $(route!(routes, $($form $(($($json)*))?)?; $kind $concern::$name $parameters -> $outcome);)*
            $($(routes.add(row!($getter), crate::$concern::$getter);)*)?
        )*}
    };
}

leasehold_operations::operations!(routes);

/// Reads the arguments of one operation, and calls the engine.
type Call = fn(&Api, Given) -> BoxFuture<'_, Result<Response, Refusal>>;

/// Adds a route with one response. All such routes share this handler, so it is compiled once.
fn mount_call(routes: &mut Routes, row: &'static Operation, endpoint: Endpoint, call: Call) {
    routes.mount(row, endpoint, move |State(api): State<Api>, request: Request| async move {
        // Only a read that waits for data ends early when the server stops. Other calls run to their end.
        let closing = request.extensions().get::<Closing>().filter(|_| blocks(request.uri())).cloned();
        let given = given(row, request, &api).await?;
        match select(call(&api, given), pin!(stopped(closing))).await {
            Either::Left((response, _)) => response,
            Either::Right((refusal, _)) => Err(refusal),
        }
    });
}

/// Checks and expands the policies among the arguments.
fn prepare_policies(args: &mut dyn Any) -> Result<(), Refusal> {
    crate::schedules::check_policies(args)?;
    verbatim::check_policies(args)?;
    verbatim::expand_policies(args);
    Ok(())
}

/// Waits until the server stops, and returns the error that ends a waiting read.
async fn stopped(closing: Option<Closing>) -> Refusal {
    Closing::closed(closing.map(Extension)).await;
    EngineError::ResourceExhausted { pool: "draining", max: 0, retry_after_ms: Some(1000) }.into()
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_whole_number_may_have_a_fraction_of_zero() {
        let api = Harness::new().await;
        let set = |ms| api.send(Method::PUT, "/v1/retention", Some(json!({"max_age_ms": ms})));
        assert_eq!(set(60_000.0).await.body["executions"]["max_age_ms"], 60_000);
        assert_eq!(set(60_000.5).await.status, StatusCode::BAD_REQUEST);
    }

    #[tokio::test]
    async fn a_row_may_raise_the_limit_of_its_body() {
        let api = Harness::new().await;
        for (action, limit) in [("hold", 64 << 10), ("frames", 1 << 20)] {
            let answer = api.post(Harness::UNKNOWN, action, json!({"reason": "x".repeat(1 << 20)})).await;
            assert_eq!(answer.body["limit_bytes"], limit);
        }
    }

    #[tokio::test]
    async fn arguments_come_from_the_path_and_a_refusal_names_its_field() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        for (body, field) in
            [(json!({"execution_id": Harness::UNKNOWN}), "execution_id"), (json!({"reason": 1}), "reason")]
        {
            let answer = api.post(&id, "hold", body).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.error().starts_with(&format!("invalid_input: {field}: ")), "{}", answer.body);
        }
        assert_eq!(api.send(Method::GET, "/v1/lanes/mail?limit=5", None).await.body["ready"], 1);
        for (action, outcome) in [("hold", "held"), ("release-hold", "released")] {
            let answer = api.send(Method::POST, &format!("/v1/executions/{id}/{action}"), None).await;
            assert_eq!(answer.body, json!({"outcome": outcome}));
        }
        let respelled = json!({"execution_id": crate::testing::plain(&id)});
        assert_eq!(api.post(&id, "hold", respelled).await.body["outcome"], "held");
    }
}
