//! `GET /v1/expired-leases?as_of&cursor&limit&namespace`: active executions
//! whose lease ran out, over all partitions, by expiry.

use crate::api::Api;
use crate::error::Refusal;
use crate::ids;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ListExpiredLeases;
use leasehold_wire::{ListExpiredLeasesAnswer, ListExpiredLeasesQuery};

pub(crate) async fn handle(
    State(api): State<Api>,
    Query(request): Query<ListExpiredLeasesQuery>,
) -> Result<Json<ListExpiredLeasesAnswer>, Refusal> {
    let list = ListExpiredLeases {
        as_of: request.as_of.map(Into::into),
        after: request.cursor.as_deref().map(leasehold_wire::read_lease_cursor).transpose()?,
        limit: request.limit,
        namespace: ids::parse_optional("namespace", request.namespace.as_deref())?,
    };
    Ok(Json(api.engine.list_expired_leases(list).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn lost_leases_are_paged_by_expiry() {
        let api = Harness::new().await;
        let mut ids = Vec::new();
        for _ in 0..3 {
            ids.push(api.create("mail").await);
            api.lease(ids.last().unwrap()).await;
            api.advance(10);
        }
        let answer = api.send(Method::GET, "/v1/expired-leases", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"entries": []})));
        api.advance(Harness::LEASE_TTL_MS);
        let answer = api.send(Method::GET, "/v1/expired-leases?limit=2&namespace=tenant", None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["entries"][0]["execution_id"], ids[0]);
        assert_eq!(answer.body["entries"][1]["execution_id"], ids[1]);
        assert_eq!(answer.body["entries"][1]["worker_instance_id"], "operator");
        let cursor = answer.body["next_cursor"].as_str().unwrap().replace('{', "%7B").replace('}', "%7D");
        let answer = api.send(Method::GET, &format!("/v1/expired-leases?cursor={cursor}"), None).await;
        assert_eq!(answer.body["entries"].as_array().unwrap().len(), 1);
        assert_eq!(answer.body["entries"][0]["execution_id"], ids[2]);
        assert!(answer.body.get("next_cursor").is_none());
        let answer = api.send(Method::GET, "/v1/expired-leases?namespace=other", None).await;
        assert_eq!(answer.body, json!({"entries": []}));
    }

    #[tokio::test]
    async fn a_bad_cursor_is_invalid_input() {
        let api = Harness::new().await;
        for query in ["cursor=x", "cursor=5:x", "cursor=x:%7Bfp:0%7D:x", "namespace=", "as_of=x", "limit=x"] {
            let answer = api.send(Method::GET, &format!("/v1/expired-leases?{query}"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}");
            assert!(answer.error().starts_with("invalid_input: "), "{query}: {}", answer.body);
        }
    }
}
