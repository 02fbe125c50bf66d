//! `GET /v1/lanes?cursor&limit`: lanes that any execution was created in, by
//! name.

use super::PAGE_DEFAULT;
use crate::api::Api;
use crate::error::Refusal;
use crate::ids;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{ListLanesAnswer, PageQuery};

pub(crate) async fn handle(
    State(api): State<Api>,
    Query(request): Query<PageQuery>,
) -> Result<Json<ListLanesAnswer>, Refusal> {
    let cursor = ids::parse_optional("cursor", request.cursor.as_deref())?;
    let page = api.engine.list_lanes(cursor, request.limit.unwrap_or(PAGE_DEFAULT)).await?;
    Ok(Json(page))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn lanes_are_paged_by_name() {
        let api = Harness::new().await;
        for lane in ["post", "mail", "a lane", "mail"] {
            api.create(lane).await;
        }
        let answer = api.send(Method::GET, "/v1/lanes", None).await;
        assert_eq!(answer.body, json!({"lanes": ["a lane", "mail", "post"]}));
        let answer = api.send(Method::GET, "/v1/lanes?limit=2", None).await;
        assert_eq!(answer.body, json!({"lanes": ["a lane", "mail"], "next_cursor": "mail"}));
        let answer = api.send(Method::GET, "/v1/lanes?limit=2&cursor=mail", None).await;
        assert_eq!(answer.body, json!({"lanes": ["post"]}));
    }

    #[tokio::test]
    async fn a_cursor_that_is_no_lane_is_invalid_input() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/v1/lanes?cursor=", None).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(answer.error(), "invalid_input: cursor: lane id is empty");
    }
}
