//! Runs a dashboard over a node whose clock stands still, and visits it as a browser without script does.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Method, Request, StatusCode};
use axum::response::Response;
use leasehold_access::{Access, AccessOptions, Caller};
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Backend, Clock, ManualClock, SeededEntropy};
use leasehold_contract::{ClaimPolicy, CreateApiKey, FailureReason, Handle, Leases, Reads, Upkeep};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_dashboard::Options;
use leasehold_memory::{MemoryBackend, MemoryStore};
use leasehold_sdk::{Client, Submission, WorkerBuilder};
use scraper::{ElementRef, Html, Selector};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tower::ServiceExt;

/// The prefix of all pages. The paths that a test gives may leave it out.
pub const PREFIX: &str = "/ops/jobs";
pub const TOKEN: &str = "the-root-token";
pub const ORIGIN: &str = "http://localhost:7420";

/// The start of every test: 2023-11-14T22:13:20Z.
pub const START: TimestampMs = TimestampMs(1_700_000_000_000);

/// The real time after which a wait fails its test.
const PATIENCE: Duration = Duration::from_secs(60);

pub struct Site {
    /// The engine without any guard.
    pub engine: EngineHandle,
    pub client: Client,
    pub clock: Arc<ManualClock>,
    pub router: Router,
}

impl Site {
    /// Starts a node that asks for [`TOKEN`].
    pub async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub async fn with(change: impl FnOnce(&mut AccessOptions)) -> Self {
        let clock = Arc::new(ManualClock::new(START));
        Self::on(Arc::new(MemoryBackend::new(MemoryStore::new(), clock.clone())), clock, change).await
    }

    pub async fn on(
        backend: Arc<dyn Backend>,
        clock: Arc<ManualClock>,
        change: impl FnOnce(&mut AccessOptions),
    ) -> Self {
        let endless = Duration::from_hours(24 * 400);
        let options = EngineOptions {
            partitions: PartitionConfig { num_flow_partitions: 4, num_budget_partitions: 1, num_quota_partitions: 1 },
            // The clock moves in leaps, which must end neither the node's life nor a command on its way.
            node_lease: endless,
            command_deadline: endless,
            ..EngineOptions::default()
        };
        let env = Env::new(backend, clock.clone(), Arc::new(SeededEntropy::new(7)), options);
        Self::over(EngineHandle::start(env).await.unwrap(), clock, change)
    }

    /// Serves the dashboard of a running node.
    pub fn over(engine: EngineHandle, clock: Arc<ManualClock>, change: impl FnOnce(&mut AccessOptions)) -> Self {
        let mut access = AccessOptions::default();
        access.token = Some(TOKEN.to_owned());
        access.clock = Some(clock.clone());
        access.keystore = Some(Arc::new(engine.clone()));
        change(&mut access);
        let mut options = Options::default();
        PREFIX.clone_into(&mut options.prefix);
        let router = leasehold_dashboard::router(Access::new(Arc::new(engine.clone()), access), options);
        Self { client: Client::embedded(engine.clone()), engine, clock, router }
    }

    pub fn now(&self) -> TimestampMs {
        self.clock.now()
    }

    /// Moves the clock. Ten seconds end the reads that viewers share.
    pub fn advance(&self, time: Duration) {
        self.clock.advance(time.as_millis() as u64);
    }

    /// Returns a worker, to be given handlers and started.
    pub fn worker(&self, name: &str) -> WorkerBuilder {
        WorkerBuilder::embedded(self.engine.clone()).worker_id(name)
    }

    pub async fn submit(&self, submission: Submission) -> ExecutionId {
        submission.await.unwrap().execution_id
    }

    /// Claims the next execution of a lane, with a lease of a day.
    pub async fn claim(&self, lane: &str) -> Handle {
        let policy = ClaimPolicy {
            worker_id: WorkerId::new("by-hand"),
            worker_instance_id: WorkerInstanceId::new("by-hand-1"),
            lease_ttl_ms: 86_400_000,
            max_wait_ms: Some(1000),
            request_id: None,
        };
        let (lane, capabilities) = (lane.parse().unwrap(), CapabilitySet::default());
        let claim = self.engine.claim(&lane, &capabilities, &policy);
        tokio::time::timeout(PATIENCE, claim).await.expect("the lane has work").unwrap().unwrap()
    }

    /// Claims the next execution of a lane, and fails it for good.
    pub async fn fail(&self, lane: &str, reason: &str) {
        let reason = FailureReason { message: reason.to_owned(), detail: None };
        self.engine.fail(&self.claim(lane).await, reason, FailureClass::Permanent).await.unwrap();
    }

    /// Claims the next execution of a lane, and completes it.
    pub async fn complete(&self, lane: &str, result: &str) {
        self.engine.complete(&self.claim(lane).await, Some(result.to_owned().into())).await.unwrap();
    }

    pub async fn state(&self, id: ExecutionId) -> PublicState {
        self.engine.read_execution_state(id).await.unwrap().unwrap()
    }

    /// Waits until workers or timers have brought an execution into a state.
    pub async fn until(&self, id: ExecutionId, state: PublicState) {
        eventually(&format!("{id} is {state}"), async || self.state(id).await == state).await;
    }

    /// Returns a visitor who has not logged in.
    pub fn stranger(&self) -> Visitor {
        Visitor { router: self.router.clone(), caller: None, cookies: Mutex::default() }
    }

    /// Logs in with the root token.
    pub async fn root(&self) -> Visitor {
        self.login(TOKEN).await
    }

    /// Logs in with a new key, which has the name of its role.
    pub async fn role(&self, role: &str) -> Visitor {
        self.login(&self.key(role, role, None).await).await
    }

    /// Logs in with a new key that is confined to a namespace.
    pub async fn confined(&self, role: &str, namespace: &str) -> Visitor {
        self.login(&self.key(&format!("{role}-{namespace}"), role, Some(namespace)).await).await
    }

    /// Returns a person whom the application's own login has named.
    pub fn person(&self, name: &str, groups: &[&str], role: &str) -> Visitor {
        let groups = groups.iter().map(ToString::to_string).collect();
        Visitor { caller: Some(Caller::person(name, groups, role, None).unwrap()), ..self.stranger() }
    }

    /// Creates a key, and returns its secret.
    pub async fn key(&self, name: &str, role: &str, namespace: Option<&str>) -> String {
        let mut args = CreateApiKey::new(name, serde_json::from_value(role.into()).unwrap());
        args.namespace = namespace.map(|name| name.parse().unwrap());
        self.engine.create_api_key(args).await.unwrap().secret.reveal().to_string()
    }

    pub async fn login(&self, key: &str) -> Visitor {
        let visitor = self.stranger();
        let answer = visitor.send(visitor.request(Method::POST, "/login", &[("key", key)])).await;
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.page());
        visitor
    }
}

/// Yields to the node until a condition holds.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::task::yield_now().await;
        }
    };
    assert!(tokio::time::timeout(PATIENCE, wait).await.is_ok(), "never true: {what}");
}

/// A browser with its cookies.
pub struct Visitor {
    pub router: Router,
    caller: Option<Caller>,
    pub cookies: Mutex<BTreeMap<String, String>>,
}

impl Visitor {
    /// Gets a page, and follows redirects.
    pub async fn get(&self, path: &str) -> Seen {
        self.follow(self.request(Method::GET, path, &[])).await
    }

    /// Posts a form from the dashboard's own origin, and follows redirects.
    pub async fn post(&self, path: &str, form: &[(&str, &str)]) -> Seen {
        self.follow(self.request(Method::POST, path, form)).await
    }

    /// Answers a question with yes: posts its form with its own inputs, and then these.
    pub async fn confirm(&self, question: &Seen, typed: &[(&str, &str)]) -> Seen {
        assert_eq!(question.all("#question button.main").len(), 1, "nothing to confirm: {}", question.page());
        let inputs = question.select("#question input[name][value]");
        let given = inputs.iter().map(|input| (input.attr("name").unwrap(), input.attr("value").unwrap()));
        let form: Vec<_> = given.chain(typed.iter().copied()).collect();
        self.post(&question.attrs("#question", "action")[0], &form).await
    }

    pub fn request(&self, method: Method, path: &str, form: &[(&str, &str)]) -> Request<Body> {
        let path = if path.starts_with(PREFIX) { path.to_owned() } else { format!("{PREFIX}{path}") };
        let cookies = self.cookies.lock().unwrap();
        let cookies: Vec<_> = cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let mut request = Request::builder().uri(path).header("host", "localhost:7420");
        if method == Method::POST {
            request = request.header("origin", ORIGIN).header("content-type", "application/x-www-form-urlencoded");
        }
        if let Some(caller) = &self.caller {
            request = request.extension(caller.clone());
        }
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        request.method(method).header("cookie", cookies.join("; ")).body(body.into()).unwrap()
    }

    /// Sends one request, and leaves the body unread.
    pub async fn open(&self, request: Request<Body>) -> Response {
        let response = self.router.clone().oneshot(request).await.unwrap();
        let mut cookies = self.cookies.lock().unwrap();
        for line in response.headers().get_all("set-cookie") {
            let (name, value) = line.to_str().unwrap().split(';').next().unwrap().split_once('=').unwrap();
            cookies.insert(name.to_owned(), value.to_owned());
        }
        cookies.retain(|_, value| !value.is_empty());
        response
    }

    /// Sends one request. The body of a stream stays empty.
    pub async fn send(&self, request: Request<Body>) -> Seen {
        let address = request.uri().to_string();
        let (parts, body) = self.open(request).await.into_parts();
        let is_stream = parts.headers.get("content-type").is_some_and(|kind| kind == "text/event-stream");
        let bytes = to_bytes(if is_stream { Body::empty() } else { body }, usize::MAX).await.unwrap();
        let body = String::from_utf8_lossy(&bytes).into_owned();
        let parse: Box<dyn FnOnce() -> Html> = Box::new(move || Html::parse_document(&String::from_utf8_lossy(&bytes)));
        Seen { address, status: parts.status, headers: parts.headers, html: LazyCell::new(parse), body }
    }

    async fn follow(&self, request: Request<Body>) -> Seen {
        let mut seen = self.send(request).await;
        while seen.status.is_redirection() {
            let to = seen.header("location").to_owned();
            assert!(to.starts_with(PREFIX) && to != seen.address, "{} leads to {to}", seen.address);
            seen = self.send(self.request(Method::GET, &to, &[])).await;
        }
        seen
    }

    /// Gets all pages to which links lead from the overview. Of addresses that differ only in their
    /// values it takes `each`.
    pub async fn crawl(&self, each: usize) -> Vec<Seen> {
        let mut queue = VecDeque::from([PREFIX.to_owned()]);
        let (mut known, mut shapes, mut pages) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
        while let Some(address) = queue.pop_front() {
            let seen = self.get(&address).await;
            for link in seen.attrs("a[href]", "href") {
                let link = link.split('#').next().unwrap_or_default();
                let (path, query) = link.split_once('?').unwrap_or((link, ""));
                if !path.starts_with(PREFIX) || path.ends_with("/prefer") {
                    continue;
                }
                let pairs: Vec<_> = query.split('&').filter(|pair| !pair.starts_with("back=")).collect();
                let words = path.split('/').filter(|segment| segment.len() < 30);
                let names = pairs
                    .first()
                    .map(|pair| if pair.starts_with("tab=") { pair } else { pair.split('=').next().unwrap() });
                let taken = shapes
                    .entry(words.chain(names).collect::<Vec<_>>().join("/") + &path.matches('/').count().to_string())
                    .or_insert(0);
                if *taken < each && known.insert(format!("{path}?{}", pairs.join("&"))) {
                    *taken += 1;
                    queue.push_back(link.to_owned());
                }
            }
            pages.push(seen);
        }
        pages
    }
}

/// A response.
pub struct Seen {
    pub address: String,
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: String,
    /// Is parsed at its first use.
    pub html: LazyCell<Html, Box<dyn FnOnce() -> Html>>,
}

/// Returns the text of an element, with one space between its pieces.
pub fn text_of(element: ElementRef<'_>) -> String {
    element.text().flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

impl Seen {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn select(&self, css: &str) -> Vec<ElementRef<'_>> {
        self.html.select(&Selector::parse(css).unwrap()).collect()
    }

    /// Returns the text of each match.
    pub fn all(&self, css: &str) -> Vec<String> {
        self.select(css).into_iter().map(text_of).collect()
    }

    /// Returns the text of all matches together.
    pub fn text(&self, css: &str) -> String {
        self.all(css).join(" ")
    }

    /// Returns the text of the page, without the frame around it.
    pub fn page(&self) -> String {
        self.text("#page")
    }

    /// Returns the message that a `POST` has left.
    pub fn said(&self) -> String {
        self.text("#said p")
    }

    pub fn attrs(&self, css: &str, name: &str) -> Vec<String> {
        self.select(css).iter().filter_map(|element| element.attr(name)).map(str::to_owned).collect()
    }

    /// Returns the address of the page's first link whose text starts so.
    #[track_caller]
    pub fn link(&self, text: &str) -> String {
        let found = self.select("#page a[href]").into_iter().find(|link| text_of(*link).starts_with(text));
        found.unwrap_or_else(|| panic!("no link `{text}` in: {}", self.page())).attr("href").unwrap().to_owned()
    }

    /// Fails unless the page has a text.
    #[track_caller]
    pub fn says(&self, text: &str) -> &Self {
        assert!(self.page().contains(text), "{} lacks `{text}`: {}", self.address, self.page());
        self
    }
}
