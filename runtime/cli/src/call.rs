//! Calls a derived operation by its name, with the refusals worded as for every other command.

use crate::error::CliError;
use crate::http_client::{ClientError, HttpClient};
use leasehold_client::{Call, DEADLINE_DEFAULT};
use serde::de::DeserializeOwned;
use serde_json::Value;

impl HttpClient {
    pub(crate) async fn call<T: DeserializeOwned>(&self, name: &str, fields: &Value) -> Result<T, CliError> {
        let call = Call::with_arguments(leasehold_operations::named(name), fields);
        let answer = self.send(call.request(DEADLINE_DEFAULT)?).await?;
        serde_json::from_slice(&answer.bytes).map_err(|error| ClientError::Garbled(error.to_string()).into())
    }
}
