//! Reading the results of untyped handlers.

use super::rig::{Rig, plain};
use leasehold_sdk::{Child, HandlerError, Json, Payload, Steps};

#[tokio::test]
async fn a_failure_never_reads_as_a_result() {
    let rig = Rig::start().await;
    rig.worker().on("charge", async || HandlerError::permanent("card declined")).start().await.unwrap();

    let outcome = rig.outcome(rig.submit("charge", &plain()).await).await;

    for error in [outcome.json::<()>().err(), outcome.json::<Option<u8>>().err(), outcome.json::<String>().err()] {
        assert!(error.unwrap().to_string().contains("ended as failed"));
    }
}

#[tokio::test]
async fn a_plain_string_is_readable_by_a_client_and_by_a_parent() {
    async fn parent(steps: Steps) -> Result<Json<[String; 1]>, HandlerError> {
        Ok(Json([steps.call("greet", Child::json("greet", &())).await?]))
    }
    let rig = Rig::start().await;
    rig.worker().on("greet", async || "Hello, \"Ann\"".to_owned()).on("parent", parent).start().await.unwrap();

    let outcome = rig.outcome(rig.submit("greet", &plain()).await).await;
    assert_eq!(outcome.json::<String>().unwrap(), "Hello, \"Ann\"");
    assert!(outcome.json::<serde_json::Value>().is_err());

    let outcome = rig.outcome(rig.submit("parent", &plain()).await).await;
    assert_eq!(outcome.json::<Vec<String>>().unwrap(), ["Hello, \"Ann\""]);
    assert!(outcome.json::<String>().is_err(), "JSON of another type is not a string");
}

#[tokio::test]
async fn plain_text_that_looks_like_a_number_or_a_boolean_is_a_string() {
    async fn parent(Payload(text): Payload<String>, steps: Steps) -> Result<Json<[String; 1]>, HandlerError> {
        Ok(Json([steps.call("code", Child::json("code", &text)).await?]))
    }
    let rig = Rig::start().await;
    let code = async |Payload(text): Payload<String>| text;
    rig.worker().on("code", code).on("parent", parent).start().await.unwrap();

    for text in ["123456", "-1.50", "1e5", "true"] {
        let run =
            async |kind| rig.outcome(rig.client.submit(kind, format!("{text:?}")).await.unwrap().execution_id).await;
        assert_eq!(run("code").await.json::<String>().unwrap(), text);
        assert_eq!(run("code").await.json::<Option<String>>().unwrap().as_deref(), Some(text));
        assert_eq!(run("parent").await.json::<Vec<String>>().unwrap(), [text]);
    }
}
