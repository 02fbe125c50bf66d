//! Keeps large values in a bucket. `rusty-s3` signs the requests, and the SDK's own HTTP client sends them.

use super::envelope::{BoxError, Store};
use bytes::Bytes;
use leasehold_client::{Client, Method, Request};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use parking_lot::RwLock;
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use std::sync::Arc;
use std::time::Duration;

/// The time for an upload, and the life of a signature.
const REQUEST_TIME: Duration = Duration::from_mins(15);

/// The longest silence of any other request.
const SILENCE: Duration = Duration::from_mins(1);

/// The objects below a prefix of a bucket. Clones share their credentials.
///
/// ```
/// # use leasehold_sdk::codec::Codec;
/// # use leasehold_sdk::codec::{BoxError, S3};
/// fn codec(key_id: &str, secret: &str) -> Result<Codec, BoxError> {
///     let bucket = S3::new("https://s3.eu-west-1.amazonaws.com", "eu-west-1", "shop", "values")?;
///     bucket.set_credentials(key_id, secret, None);
///     Ok(Codec::new().store(bucket))
/// }
/// ```
#[derive(Clone)]
pub struct S3 {
    client: Client,
    bucket: Bucket,
    prefix: String,
    credentials: Arc<RwLock<Option<Credentials>>>,
}

impl S3 {
    /// Names a bucket at an endpoint such as `https://s3.eu-west-1.amazonaws.com`, without sending anything.
    ///
    /// The default credentials are `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
    pub fn new(endpoint: &str, region: &str, bucket: &str, prefix: &str) -> Result<Self, BoxError> {
        let bucket = Bucket::new(endpoint.parse()?, UrlStyle::Path, bucket.to_owned(), region.to_owned())?;
        let client = Client::new(&bucket.base_url().origin().ascii_serialization(), None)?;
        let credentials = Arc::new(RwLock::new(Credentials::from_env()));
        Ok(Self { client, bucket, prefix: prefix.to_owned(), credentials })
    }

    /// Replaces the credentials. Call it on a clone to renew temporary ones.
    pub fn set_credentials(&self, key_id: &str, secret: &str, session_token: Option<&str>) {
        *self.credentials.write() = Some(match session_token {
            Some(token) => Credentials::new_with_token(key_id, secret, token),
            None => Credentials::new(key_id, secret),
        });
    }

    /// Returns the credentials, and the key of an object.
    fn locate(&self, name: &str) -> (Option<Credentials>, String) {
        (self.credentials.read().clone(), format!("{}{name}", self.prefix))
    }

    /// Sends a request to a signed URL, and returns the body of the response.
    async fn send(&self, method: Method, url: &str, body: Option<Bytes>) -> Result<Vec<u8>, BoxError> {
        let request = Request::new(
            method,
            url.strip_prefix(self.client.url()).ok_or("the S3 endpoint must not contain a user name")?,
        );
        let request = match body {
            Some(body) => request.json(body).deadline(REQUEST_TIME),
            None => request.deadline(SILENCE),
        };

        let mut download = self.client.download(request).await?;

        // The body of an error may repeat the request's signature, so only the status is reported.
        if !download.status().is_success() {
            return Err(format!("the bucket {} returned {}", self.bucket.name(), download.status()).into());
        }

        let mut data = Vec::new();
        while let Some(chunk) = download.chunk(SILENCE).await? {
            data.extend_from_slice(&chunk);
        }
        Ok(data)
    }
}

#[async_impl]
impl Store for S3 {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        let (credentials, key) = self.locate(name);
        let url = self.bucket.put_object(credentials.as_ref(), &key).sign(REQUEST_TIME);
        self.send(Method::PUT, url.as_str(), Some(data)).await.map(drop)
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        let (credentials, key) = self.locate(name);
        let url = self.bucket.get_object(credentials.as_ref(), &key).sign(REQUEST_TIME);
        self.send(Method::GET, url.as_str(), None).await.map(Bytes::from)
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        let (credentials, prefix) = self.locate("");
        let mut found = Vec::new();
        let mut action = self.bucket.list_objects_v2(credentials.as_ref());
        action.with_prefix(prefix.as_str());
        loop {
            let xml = self.send(Method::GET, action.sign(REQUEST_TIME).as_str(), None).await?;
            let page = ListObjectsV2::parse_response(std::str::from_utf8(&xml)?)?;
            for object in page.contents {
                let modified = object.last_modified.ok_or("the store has listed an object without its time")?;
                let time = TimestampMs(modified.as_millisecond());
                found.extend(object.key.strip_prefix(&prefix).map(|name| (name.to_owned(), time)));
            }
            let Some(token) = page.next_continuation_token.filter(|token| !token.is_empty()) else { return Ok(found) };
            action.with_continuation_token(token);
        }
    }

    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        let (credentials, key) = self.locate(name);
        let url = self.bucket.delete_object(credentials.as_ref(), &key).sign(REQUEST_TIME);
        self.send(Method::DELETE, url.as_str(), None).await.map(drop)
    }
}

impl std::fmt::Debug for S3 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("S3").field("bucket", &self.bucket.name()).field("prefix", &self.prefix).finish_non_exhaustive()
    }
}
