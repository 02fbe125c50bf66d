//! Connects a client to a server over HTTP.
//!
//! Only the server knows its partitions, so it chooses the ids of executions. Delays count from its clock.
//!
//! A singleton, replacing or debounced submission carries a random token, by which the server recognises a
//! retry of the same call.

use super::codec::encode_all;
use super::draft::{Draft, FlowDraft};
use super::key_order::KeyOrder;
use super::outbox::held_back;
use super::outcome::{Created, Outcome, SubmittedFlow, created};
use super::target::{Outboxes, Target, in_order, sendable};
use super::{ActorHandle, Client};
use crate::DurableActor;
use crate::codec::Codec;
use crate::remote::{Addresses, RemoteError};
use leasehold_backend::{Clock, Entropy, SystemClock, SystemEntropy};
use leasehold_client::HttpEngine;
use leasehold_client::wire::{
    ActorTokenAnswer, CreateExecutionAnswer, CreateExecutionRequest, CreateFlowAnswer, CreateFlowRequest,
    ReadTokenAnswer, unreadable,
};
use leasehold_contract::{
    CreateExecution, DeliverSignal, Engine, EngineError, EngineResult, Maintenance, Reads, SignalOutcome, Suspension,
    Work, check_result_not_erased,
};
use leasehold_core::ids::{ExecutionId, Runs};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;

/// The bytes of payloads and policies in one request. Its body stays near the 1 MiB that many proxies allow.
const BATCH_BYTES: usize = 512 << 10;

/// The time beyond a wait's limit that the server has for its answer.
const ANSWER_GRACE: Duration = Duration::from_secs(2);

/// A name for [`Client`] in programs that connect to a server.
pub type RemoteClient = Client;

/// The [`Target`] of a remote client.
struct Remote {
    addresses: Addresses,
    codec: Codec,
    engine: HttpEngine,
    clock: SystemClock,
    entropy: SystemEntropy,
    /// Keeps the submissions of each key in order.
    order: KeyOrder,
    /// Keeps the sends to each mailbox in order.
    outboxes: Outboxes,
    /// The store's partitions, which never change, once a transactional submit has asked for them.
    partitions: OnceCell<(PartitionConfig, Runs)>,
}

impl Client {
    /// Creates a client of the server at `http[s]://host[:port]`, without sending anything.
    ///
    /// The client does not follow redirects or read `HTTPS_PROXY`.
    ///
    /// ```
    /// # fn example(token: &str) -> anyhow::Result<()> {
    /// let client = leasehold_sdk::Client::new("http://127.0.0.1:7420", Some(token))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, RemoteError> {
        Ok(Self { target: Arc::new(Remote::new(Addresses::new(url, token)?, Codec::new())) })
    }

    /// Adds the address of another node of the same cluster, with the same token and authorities.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn or(self, url: &str) -> Result<Self, RemoteError> {
        self.with_addresses(|addresses| addresses.or(url))
    }

    /// Trusts the certificate authorities in this PEM file instead of those in `LEASEHOLD_CA_FILE`, or the system's.
    ///
    /// The file may also be a single DER certificate. Client certificates are not supported.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`] if the file is unreadable or holds no certificate.
    pub fn ca_file(self, path: impl AsRef<std::path::Path>) -> Result<Self, RemoteError> {
        self.with_addresses(|addresses| addresses.ca_file(path.as_ref()))
    }

    /// Returns a token with which a browser follows one execution. It lasts 15 minutes by default, and a day at most.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # use std::time::Duration;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// let for_the_page = client.read_token(id, Some(Duration::from_mins(5))).await?.token;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_found`, or a refusal if the key lacks the scope `payloads`. Only a server issues tokens, so the
    /// client of an embedded node returns `invalid_input`.
    pub async fn read_token(&self, id: ExecutionId, ttl: Option<Duration>) -> EngineResult<ReadTokenAnswer> {
        self.token_issuer()?.read_token(id, ttl).await
    }

    /// Returns a token with which a browser reads and watches these top-level fields of a state, or all with `*`.
    ///
    /// Like [`Self::read_token`], it needs a server.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, DurableActor};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let cart = client.durable(Cart::at("ann"));
    /// let for_the_page = client.actor_token(&cart, &["items"], None).await?.token;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn actor_token<A: DurableActor>(
        &self,
        actor: &ActorHandle<A>,
        fields: &[&str],
        ttl: Option<Duration>,
    ) -> EngineResult<ActorTokenAnswer> {
        self.token_issuer()?.actor_token(&actor.reading(), fields.iter().map(ToString::to_string).collect(), ttl).await
    }

    fn token_issuer(&self) -> EngineResult<&HttpEngine> {
        let engine = self.target.server().map(|(_, engine)| engine);
        engine.ok_or_else(|| {
            EngineError::invalid_input("only a server issues tokens; create the client with Client::new(url, token)")
        })
    }

    fn with_addresses(
        self,
        change: impl FnOnce(Addresses) -> Result<Addresses, RemoteError>,
    ) -> Result<Self, RemoteError> {
        let (addresses, _) = self.target.server().ok_or(RemoteError::EMBEDDED)?;
        Ok(Self { target: Arc::new(Remote::new(change(addresses.clone())?, self.target.codec().clone())) })
    }
}

impl Remote {
    fn new(addresses: Addresses, codec: Codec) -> Self {
        Self {
            // `merging` lets concurrent submissions share a request.
            engine: addresses.engine().merging(),
            addresses,
            codec,
            clock: SystemClock::default(),
            entropy: SystemEntropy::default(),
            order: KeyOrder::default(),
            outboxes: Outboxes::default(),
            partitions: OnceCell::new(),
        }
    }

    /// Reads the server's clock only if a delay or a deadline counts from it.
    async fn now(&self, is_needed: bool) -> EngineResult<TimestampMs> {
        if is_needed { self.engine.server_time_ms().await } else { Ok(self.clock.now()) }
    }

    /// Returns `None` if the call takes longer than `within`. Otherwise a silent server would extend a wait until the
    /// request's own deadline.
    async fn with_timeout<T>(&self, within: Duration, call: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            answer = call => Some(answer),
            () = self.clock.sleep(within) => None,
        }
    }

    /// Adds a submit token if the submission needs one.
    fn add_token(&self, submission: &mut Draft) {
        if submission.keys.mode.is_some() {
            submission.keys.token = Some(self.entropy.uuid());
        }
    }

    /// Sends submissions in requests of at most [`BATCH_BYTES`], and returns their results in order.
    async fn send_many(&self, submissions: Vec<Draft>) -> Vec<EngineResult<Created>> {
        let now = match self.now(submissions.iter().any(Draft::needs_now)).await {
            Ok(now) => now,
            Err(error) => return vec![Err(error); submissions.len()],
        };

        let is_ordered = submissions.iter().any(|submission| submission.destination().is_some());
        let (mut requests, places) = sendable(submissions.into_iter().map(|submission| request(submission, now)));
        let mut replies = Vec::with_capacity(requests.len());
        while !requests.is_empty() {
            let mut sum = 0;
            let fitting = requests.iter().take_while(|(_, bytes)| {
                sum += bytes;
                sum <= BATCH_BYTES
            });
            let count = fitting.count().max(1);
            let batch = requests.drain(..count).map(|(request, _)| request).collect();
            replies.extend(self.send_batch(batch).await);

            // The caller may retry a failed submission, so later ones must not overtake it in a mailbox.
            if is_ordered && let Some(error) = held_back(&replies) {
                replies.extend(requests.drain(..).map(|_| Err(error.clone())));
            }
        }
        in_order(places, replies.into_iter())
    }

    async fn send_batch(&self, executions: Vec<CreateExecutionRequest>) -> Vec<EngineResult<Created>> {
        let count = executions.len();
        match self.engine.routes().submit_many(executions).await {
            Ok(results) => results.into_iter().map(|result| result.map(compared)).collect(),
            Err(error) => vec![Err(error); count],
        }
    }
}

/// Converts a response, and keeps the server's list of the parts in which a duplicate differs.
fn compared(answer: CreateExecutionAnswer) -> Created {
    let differs = match &answer {
        CreateExecutionAnswer::Duplicate { differs, .. } => Some(differs.clone()),
        CreateExecutionAnswer::Created { .. } => None,
    };
    Created { differs, ..created(answer.into()) }
}

/// Returns the request of a submission, and the bytes of its payload and policy.
fn request(submission: Draft, now: TimestampMs) -> EngineResult<(CreateExecutionRequest, usize)> {
    let has_id = submission.has_id();
    let names_namespace = submission.names_namespace;
    let args = submission.finish(now)?;
    // The server would refuse a whole batch for one payload beyond its limit on bodies.
    args.check()?;

    let bytes = args.input_payload.len() + args.policy_json.as_ref().map_or(0, bytes::Bytes::len);
    let mut request = CreateExecutionRequest::try_from(args)?;
    request.execution_id.take_if(|_| !has_id);
    // Without a namespace, the server uses the one to which the API key is confined.
    request.namespace.take_if(|_| !names_namespace);
    Ok((request, bytes))
}

#[async_impl]
impl Target for Remote {
    fn engine(&self) -> &dyn Engine {
        &self.engine
    }

    fn codec(&self) -> &Codec {
        &self.codec
    }

    fn with_codec(&self, codec: Codec) -> Arc<dyn Target> {
        Arc::new(Self::new(self.addresses.clone(), codec))
    }

    fn server(&self) -> Option<(&Addresses, &HttpEngine)> {
        Some((&self.addresses, &self.engine))
    }

    fn clock(&self) -> &dyn Clock {
        &self.clock
    }

    fn entropy(&self) -> &dyn Entropy {
        &self.entropy
    }

    fn outboxes(&self) -> &Outboxes {
        &self.outboxes
    }

    /// Returns zero, because `HttpEngine` retries an overloaded server itself.
    fn overload_limit(&self) -> Duration {
        Duration::ZERO
    }

    async fn create(&self, mut submission: Draft) -> EngineResult<Created> {
        let _turn = self.order.enter(std::slice::from_ref(&submission)).await;
        submission.encode(self, None).await?;
        self.add_token(&mut submission);

        let now = self.now(submission.needs_now()).await?;
        let (request, _) = request(submission, now)?;
        self.engine.routes().submit(&request).await.map(compared)
    }

    async fn place_in_inbox(&self, submission: Draft) -> EngineResult<(CreateExecution, u16)> {
        let ask = || async {
            let num_flow_partitions = self.engine.partition_count().await?;
            let partitions = PartitionConfig { num_flow_partitions, ..PartitionConfig::default() };
            EngineResult::Ok((partitions, Runs::new(partitions)))
        };
        let (partitions, runs) = self.partitions.get_or_try_init(ask).await?;
        Ok((submission.place(self.clock.now(), &self.entropy, partitions, runs)?, partitions.num_flow_partitions))
    }

    async fn create_batch(&self, mut submissions: Vec<Draft>) -> Vec<EngineResult<Created>> {
        let _turns = self.order.enter(&submissions).await;
        encode_all(self, &mut submissions).await;
        for submission in &mut submissions {
            self.add_token(submission);
        }
        self.send_many(submissions).await
    }

    async fn submit_flow(&self, flow: FlowDraft) -> EngineResult<SubmittedFlow> {
        let needs_now = flow.submissions().any(Draft::needs_now);
        let now = self.now(needs_now).await?;

        // The client chooses the flow's id, so that the request is safe to retry.
        let flow_id = flow.given_id.unwrap_or_else(|| self.entropy.ordered_uuid(now.0).into());
        let has_ids: Vec<_> = flow.submissions().map(Draft::has_id).collect();
        let names_namespace = flow.names_namespace;

        // Only the server knows the partitions, so 0 is a placeholder, and the ids made from it are removed again.
        let mut request = CreateFlowRequest::try_from(flow.finish(flow_id, 0, now)?)?;
        request.namespace.take_if(|_| !names_namespace);
        for (member, has_id) in request.members.iter_mut().flatten().zip(has_ids) {
            member.execution_id.take_if(|_| !has_id);
        }

        let (flow, duplicate) = match self.engine.routes().create_flow(&request).await? {
            CreateFlowAnswer::Created(flow) | CreateFlowAnswer::Submitted(flow) => (flow, false),
            CreateFlowAnswer::AlreadySatisfied(flow) => (flow, true),
        };
        Ok(SubmittedFlow {
            flow_id,
            members: flow.members.ok_or_else(|| unreadable("the flow's members are missing"))?,
            duplicate,
        })
    }

    async fn signal(&self, args: DeliverSignal, _: bool) -> EngineResult<SignalOutcome> {
        self.engine.deliver_signal(args).await
    }

    async fn outcome(&self, id: ExecutionId, max: Duration) -> EngineResult<Option<Outcome>> {
        // First ask for the state and the result in one request.
        let end = self.clock.monotonic() + max;
        let (left, grace) = match self.with_timeout(max + ANSWER_GRACE / 2, self.engine.wait_result(id, max)).await {
            // The API key lacks the scope `payloads`, or a proxy has removed the header with the state.
            Some(Err(EngineError::Unavailable { .. })) => (end.saturating_sub(self.clock.monotonic()), ANSWER_GRACE),
            Some(ending) => return Ok(ending?.map(|(public_state, result)| Outcome { public_state, result })),
            // The response may be slow because the result is large. Reading a result does not count toward `max`.
            None => (Duration::ZERO, ANSWER_GRACE / 2),
        };

        // Otherwise wait for the state alone, and then read the result without a time limit.
        let ended = self.with_timeout(left + grace, self.engine.wait_terminal(id, left)).await;
        let Some(public_state) = ended.transpose()?.flatten() else { return Ok(None) };

        let outcome = Outcome { public_state, result: self.engine.get_execution_result(id).await? };
        if outcome.is_success() && outcome.result.is_none() {
            check_result_not_erased(self.engine(), id).await?;
        }
        Ok(Some(outcome))
    }
}

impl std::fmt::Debug for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.addresses.fmt(f)
    }
}
