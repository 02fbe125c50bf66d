//! Encodes the payloads of submissions, and gives the client its methods for key rotation and object cleanup.
//!
//! Several engines can share the [codec](crate::codec)'s object storage, such as S3, so each object records which
//! engines own it.

use super::Client;
use super::draft::{Draft, FlowDraft};
use super::target::Target;
use crate::codec::{Encoder, Reencrypted, Role, Sweep, Usage};
use bytes::Bytes;
use leasehold_contract::EngineResult;
use leasehold_core::envelope::canonical;
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

impl Client {
    /// Returns the objects that [`Self::remove_unused`] would delete now, and changes nothing.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use std::time::Duration;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// println!("due for deletion: {:?}", client.unused(Duration::from_hours(30 * 24)).await?);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn unused(&self, older_than: Duration) -> EngineResult<Vec<String>> {
        sweep(&*self.target, older_than, Sweep::DryRun).await
    }

    /// Marks this engine's unused objects that are older than `older_than`, and deletes those that an earlier call
    /// marked at least that long ago.
    ///
    /// It returns the names of the deleted ones. It reads all executions, actors and schedules, so it needs an
    /// unconfined key with `read` and `payloads`.
    ///
    /// An object that is used or written between the two calls is kept. Set `older_than` to at least a day, so that
    /// it also protects the objects of submits whose transaction has not committed yet. An object that was written
    /// during an outage or a crash may have no owner, and is then kept until you call `adopt_objects`.
    ///
    /// It sends at least three requests for each stored execution, and needs permission to list, get, put and
    /// delete objects.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use std::time::Duration;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// // Run this daily, with an age above that of your oldest backup.
    /// client.remove_unused(Duration::from_hours(30 * 24)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn remove_unused(&self, older_than: Duration) -> EngineResult<Vec<String>> {
        sweep(&*self.target, older_than, Sweep::Remove).await
    }

    /// Gives this engine the objects without an owner, and those that its store wrote before it was restored or
    /// moved. Returns their number.
    ///
    /// [`Self::remove_unused`] may then delete them. So call it only if no other engine needs them, and never on a
    /// copy that runs beside its original.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// println!("adopted {} objects", client.adopt_objects().await?);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn adopt_objects(&self) -> EngineResult<u64> {
        self.target.codec().adopt(self.engine()).await
    }

    /// Counts the stored values under each encryption key, and names the missing objects. It reads as [`Self::unused`]
    /// does.
    ///
    /// A value whose key cannot be determined is counted under `?`, and may still need the old key. The count misses
    /// uncommitted transactions and concurrent writes, so on a busy server, wait until two calls in a row do not show
    /// the old key.
    ///
    /// It sends at least six requests for each stored execution, one after another, so it is too slow for a large
    /// store. There, before you remove an old key, check that `reencrypt` skips nothing and that every reminder has
    /// been set again. Then let all open executions finish, and wait for your longest retention period.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let old_key_is_needed = client.codec_usage().await?.keys.contains_key("k1");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn codec_usage(&self) -> EngineResult<Usage> {
        self.target.codec().usage(self.engine()).await
    }

    /// Rewrites the actor states and schedules that are unencrypted or use an old key.
    ///
    /// It skips an actor that is running a method, values that it cannot decode, and states that would exceed the
    /// size limit once encrypted. To encrypt such large states, add object storage to the codec. An actor's state
    /// also gets the new key with its next successful message.
    ///
    /// It also skips a state or schedule that changes during the call, so call it again. A declared schedule
    /// gets the new key when its worker declares it again, so delete any schedules that workers no longer declare.
    /// A periodic reminder that a method sets again keeps its timing if its period is unchanged.
    ///
    /// It needs an API key with the scopes `read`, `payloads`, `operate` and `submit`. With a namespace-scoped API
    /// key, it covers only that namespace.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let report = client.reencrypt().await?;
    /// println!("rewrote {} states, and skipped {:?}", report.states, report.skipped);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn reencrypt(&self) -> EngineResult<Reencrypted> {
        self.target.codec().reencrypt(self.engine()).await
    }
}

/// Finds, and unless it is a dry run marks or deletes, the unused objects that are older than `older_than`.
async fn sweep(target: &dyn Target, older_than: Duration, mode: Sweep) -> EngineResult<Vec<String>> {
    let age_ms = u64::try_from(older_than.as_millis()).unwrap_or(u64::MAX);
    target.codec().sweep(target.engine(), target.clock().now().minus(age_ms), mode).await
}

impl Draft {
    /// Returns the salt with which the payload is encoded, or `None` if the codec leaves the payload unchanged.
    ///
    /// The engine recognises a repeated submit by its encoded payload, so a repeat must get the same salt. The salt is
    /// therefore the idempotency key, the flow's id or the given execution id. Without those it is random.
    fn salt(&self, target: &dyn Target, flow: Option<&str>) -> Option<String> {
        if !target.codec().changes(&self.args.input_payload) {
            return None;
        }

        // An invalid draft is never sent, so it needs no salt.
        let key = self.clone().finish(TimestampMs(0)).ok()?.idempotency_key;
        let own = || self.given_id.map_or_else(|| target.entropy().uuid(), |id| id.uuid()).to_string();
        Some(key.as_deref().or(flow).map_or_else(own, str::to_owned))
    }

    /// Encodes the payload, and uploads it if it is large. `flow` is the id of its flow, if the caller chose one.
    pub(super) async fn encode(&mut self, target: &dyn Target, flow: Option<&str>) -> EngineResult<()> {
        self.encode_with(&mut target.codec().encoder(target.engine(), || ()), target, flow).await
    }

    async fn encode_with(
        &mut self,
        encoder: &mut Encoder<'_>,
        target: &dyn Target,
        flow: Option<&str>,
    ) -> EngineResult<()> {
        let Some(salt) = self.salt(target, flow) else { return Ok(()) };
        if let Some(encoded) = encoder.bytes(Some(&self.args.input_payload), Role::Payload(&salt)).await? {
            self.args.input_payload = encoded;
        }
        Ok(())
    }

    /// Encodes the payload without moving it to object storage, for callers that are not async.
    #[cfg(feature = "engine")]
    pub(super) fn encode_inline(&mut self, target: &dyn Target, flow: Option<&str>) -> EngineResult<()> {
        if let Some(salt) = self.salt(target, flow) {
            let encoded = target.codec().inline(self.args.input_payload.clone(), salt.as_bytes())?;
            self.args.input_payload = target.codec().with_digests(encoded, &self.args.input_payload, salt.as_bytes());
        }
        Ok(())
    }
}

impl FlowDraft {
    pub(super) async fn encode(&mut self, target: &dyn Target) -> EngineResult<()> {
        let id = self.given_id.map(|id| id.to_string());
        let mut encoder = target.codec().encoder(target.engine(), || ()).parallel();
        for node in &mut self.nodes {
            node.submission.encode_with(&mut encoder, target, id.as_deref()).await?;
        }
        encoder.flush().await
    }
}

/// Encodes the payloads of a batch. After a failure, every draft from the first unconfirmed upload on gets the error,
/// so that none overtakes another in a mailbox.
pub(super) async fn encode_all(target: &dyn Target, drafts: &mut [Draft]) {
    let mut encoder = target.codec().encoder(target.engine(), || ()).parallel();
    // The number of drafts whose uploads are known to be complete.
    let mut stored = 0;
    let encoding = async {
        for (index, draft) in drafts.iter_mut().enumerate() {
            draft.encode_with(&mut encoder, target, None).await?;
            if encoder.is_flushed() {
                stored = index + 1;
            }
        }
        encoder.flush().await
    };

    if let Err(error) = encoding.await {
        for draft in &mut drafts[stored..] {
            draft.refused.get_or_insert_with(|| error.clone());
        }
    }
}

/// Removes `payload` from the parts in which a duplicate differs, if the decoded payloads are equal. The engine
/// compares only encoded payloads, which differ if the first submit had no codec, for example.
pub(super) async fn recheck_payload<P: AsRef<str>>(
    target: &dyn Target,
    id: ExecutionId,
    payload: &Bytes,
    mut differs: Vec<P>,
) -> Vec<P> {
    let place = differs.iter().position(|part| part.as_ref() == "payload").filter(|_| target.codec().is_set());

    // The API key may not be allowed to read payloads. The engine's comparison then stands.
    if let Some(place) = place
        && let Ok(stored) = target.engine().read_execution_context(id).await
        && target.codec().decode(stored.input_payload).await.is_ok_and(|first| canonical(&first) == canonical(payload))
    {
        differs.remove(place);
    }
    differs
}
