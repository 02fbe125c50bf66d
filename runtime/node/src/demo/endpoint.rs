//! Connects the demo's callers to its node: directly, or over HTTP through a proxy.

use futures::{StreamExt, stream};
use leasehold::{Client, RemoteError, RemoteWorker, Submission};
use leasehold_cli::DemoArgs;
use leasehold_client::{Authority, HttpEngine};
use leasehold_contract::{
    CancelExecution, CommandSource, DeliverApproval, Executions, FenceTriple, Maintenance, ReplayExecution, Suspension,
    WaitpointName,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use std::error::Error;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The number of submissions that are sent over HTTP at the same time.
const AT_ONCE: usize = 16;

pub(super) struct Endpoint {
    pub url: String,
    pub token: String,
    pub ca_file: Option<PathBuf>,
    client: Client,
    proxy: Option<HttpEngine>,
}

impl Endpoint {
    pub fn new(client: Client, address: SocketAddr, args: &DemoArgs) -> Result<Self, leasehold_client::Error> {
        let token = client.engine().env().entropy.uuid().to_string();
        let proxy = args.via.as_deref().map(|url| connect(url, Some(&token), args.ca_file.as_deref())).transpose()?;
        let url = args.via.clone().unwrap_or_else(|| format!("http://{address}"));
        Ok(Self { url, token, ca_file: args.ca_file.clone(), client, proxy })
    }

    pub const fn has_proxy(&self) -> bool {
        self.proxy.is_some()
    }

    /// Checks that the proxy leads to the demo's own node, so that no other server gets the demo's work.
    pub async fn check(&self) -> Result<(), Box<dyn Error>> {
        let Some(proxy) = &self.proxy else { return Ok(()) };
        proxy.server_time_ms().await?;
        // Only this node both accepts the demo's token and requires it.
        match connect(&self.url, None, self.ca_file.as_deref())?.server_time_ms().await {
            Err(error) if error.code() == "unauthorized" => Ok(()),
            Err(error) => Err(error.into()),
            Ok(_) => {
                Err(format!("{} reaches a different server; make it forward to the --listen address", self.url).into())
            }
        }
    }

    pub fn worker(&self, name: &str) -> Result<RemoteWorker, RemoteError> {
        let worker = RemoteWorker::new(&self.url, Some(&self.token))?.worker_id(name);
        self.ca_file.iter().try_fold(worker, RemoteWorker::ca_file)
    }

    pub async fn submit(&self, submissions: Vec<Submission>) -> Vec<Result<ExecutionId, Box<dyn Error>>> {
        match &self.proxy {
            Some(proxy) => stream::iter(submissions).map(|one| create(proxy, one)).buffered(AT_ONCE).collect().await,
            None => self.client.submit_many(submissions).await.into_iter().map(|one| Ok(one?.execution_id)).collect(),
        }
    }

    pub async fn cancel(&self, id: ExecutionId, reason: &str) -> Result<(), Box<dyn Error>> {
        if let Some(proxy) = &self.proxy {
            let (source, fence) = (CommandSource::OperatorOverride, FenceTriple::NONE);
            proxy
                .cancel_execution(CancelExecution {
                    execution_id: id,
                    reason: reason.to_owned(),
                    source,
                    fence,
                    if_replays: None,
                })
                .await?;
        } else {
            self.client.cancel(id, reason).await?;
        }
        Ok(())
    }

    pub async fn approve(&self, id: ExecutionId, lane: &str, step: &str) -> Result<(), Box<dyn Error>> {
        let (engine, waitpoint) = (self.client.engine(), WaitpointName::Key(step.to_owned()));
        let signal_id = engine.env().entropy.uuid().into();
        let vote = DeliverApproval::new(id, LaneId::try_new(lane)?, waitpoint, signal_id, "approved", "operator");
        match &self.proxy {
            Some(proxy) => proxy.deliver_approval_signal(vote).await?,
            None => engine.deliver_approval_signal(vote).await?,
        };
        Ok(())
    }

    pub async fn replay(&self, id: ExecutionId, reason: &str) -> Result<(), Box<dyn Error>> {
        if let Some(proxy) = &self.proxy {
            proxy
                .replay_execution(ReplayExecution { reason: Some(reason.to_owned()), ..ReplayExecution::new(id) })
                .await?;
        } else {
            self.client.replay(id, reason).await?;
        }
        Ok(())
    }
}

async fn create(proxy: &HttpEngine, submission: Submission) -> Result<ExecutionId, Box<dyn Error>> {
    let create = submission.into_create()?;
    let id = create.execution_id;
    proxy.create_execution(create).await?;
    Ok(id)
}

pub(super) fn connect(
    url: &str,
    token: Option<&str>,
    ca_file: Option<&Path>,
) -> Result<HttpEngine, leasehold_client::Error> {
    let client = leasehold_client::Client::new(url, token)?;
    Ok(HttpEngine::new(match ca_file {
        Some(file) => client.trusting(&Authority::from_file(file)?)?,
        None => client,
    }))
}
