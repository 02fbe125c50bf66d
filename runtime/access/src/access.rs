//! Authenticates requests, and writes the entries of the audit log.
//!
//! Each `resolve` method turns one kind of credentials into a [`Caller`]: a bearer token, a [read token](crate#terms)
//! in a URL, a login cookie or a proxy's headers. [`Access::recheck`] tells a long call whether those credentials are
//! still valid. `access/issue.rs` creates the cookies and read tokens.
//!
//! The *root key* is the server's own token, which may do everything. An API key's secret can be rotated, and its
//! *generation* tells the successive secrets apart.

mod issue;

use crate::actor_lanes::ActorLanes;
use crate::caller::{Caller, CallerKind, Credential};
use crate::denial::{Denial, Tallies, unauthorized};
use crate::keys::{Keys, PATIENCE, READ_MAX, TRUST, cannot_verify};
use crate::leases::KnownLeases;
use crate::logouts::Logouts;
use crate::proxy::{Grant, Proxy};
use crate::signed::{COOKIE, Claims, READ_TOKEN};
use futures::future::BoxFuture;
use leasehold_contract::{Engine, EngineError, EngineResult, Keystore};
use leasehold_core::access::{ApiKey, ApiKeySecret, AuditCall, AuditId, SigningSecret};
use leasehold_core::time::TimestampMs;
use leasehold_operations::Operation;
use leasehold_platform::{Clock, Entropy, SystemClock, SystemEntropy};
use sha2::{Digest, Sha256};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::sync::OnceCell;

/// The settings of an [`Access`]. By default anybody may do everything.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct AccessOptions {
    /// The root key. Without one, no credentials are asked for and API keys are ignored.
    pub token: Option<String>,
    /// Refuses every change, also to the root key.
    pub read_only: bool,
    /// The reverse proxy that authenticates people.
    pub proxy: Option<Proxy>,
    /// The roles of the proxy's groups.
    pub grants: Vec<Grant>,
    /// The caller of every request while there is no token. By default it is [`Caller::anybody`].
    pub everybody: Option<Caller>,
    /// Measures how long a key is trusted. By default it is the machine's clock.
    pub clock: Option<Arc<dyn Clock>>,
    /// The store of API keys. Without one there are no API keys and no audit log, and cookies and read tokens are valid
    /// only in this process.
    pub keystore: Option<Arc<dyn Keystore>>,
    /// Turns the audit log off.
    pub without_audit: bool,
}

/// The state that all clones of an [`Access`] share.
pub(crate) struct State {
    pub engine: Arc<dyn Engine>,
    pub clock: Arc<dyn Clock>,
    /// Generates ids that must be unpredictable, so it is never a seeded source.
    pub entropy: SystemEntropy,
    /// Caches the lanes of leased executions, for checking a tenant's workers.
    pub leases: KnownLeases,
    /// Caches the lanes in which actors are declared, for checking a tenant's messages.
    pub actor_lanes: ActorLanes,
    /// The logins that were ended before their cookies expired.
    logouts: Logouts,
    /// The SHA-256 digest of the root key, or `None` if authentication is off.
    token_digest: Option<[u8; 32]>,
    root: Caller,
    /// The caller of every request while authentication is off.
    everybody: Caller,
    is_read_only: bool,
    proxy: Option<Proxy>,
    grants: Vec<Grant>,
    /// The cache of API keys, or `None` without a keystore.
    keys: Option<Arc<Keys>>,
    /// The store of the audit log, or `None` if that is off.
    audit: Option<Arc<dyn Keystore>>,
    /// The secret that signs cookies and read tokens on all nodes. It is read on first use.
    stored_secret: OnceCell<SigningSecret>,
    /// The secret that this process uses if no shared one can be stored.
    own_secret: SigningSecret,
    /// Counts the denials for the metrics, and limits how often they are logged.
    denials: Tallies,
}

/// Authenticates the callers of one engine. Clones share their state.
///
/// A method that resolves a caller fails with a [`Denial`], or with a retryable `transport` error if the store is
/// unreachable.
#[derive(Clone)]
pub struct Access(pub(crate) Arc<State>);

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("has_token", &self.has_token()).finish_non_exhaustive()
    }
}

/// A stored audit entry whose call has not finished yet.
pub(crate) struct OpenAuditEntry {
    store: Arc<dyn Keystore>,
    id: Option<AuditId>,
    call: AuditCall,
}

impl OpenAuditEntry {
    /// Records the call's outcome: `ok`, or the code of its error.
    pub async fn end(self, error: Option<&EngineError>) {
        let outcome = error.map_or("ok", |error| Denial::of(error).map_or_else(|| error.code(), Denial::code));
        self.store.end_audit(self.id, &self.call, outcome).await;
    }
}

impl Access {
    /// Returns the access to an engine.
    pub fn new(engine: Arc<dyn Engine>, options: AccessOptions) -> Self {
        let AccessOptions { token, read_only, proxy, grants, everybody, clock, keystore, without_audit } = options;
        let clock = clock.unwrap_or_else(|| Arc::new(SystemClock::default()));
        let entropy = SystemEntropy::default();
        Self(Arc::new(State {
            engine,
            leases: KnownLeases::default(),
            actor_lanes: ActorLanes::default(),
            logouts: Logouts::new(keystore.clone(), clock.clone()),
            token_digest: token.map(|token| Sha256::digest(token).into()),
            root: Caller::root(),
            everybody: everybody.unwrap_or_else(Caller::anybody),
            is_read_only: read_only,
            proxy,
            grants,
            keys: keystore.clone().map(|store| Keys::new(store, clock.clone())),
            audit: keystore.filter(|_| !without_audit),
            stored_secret: OnceCell::new(),
            own_secret: SigningSecret::new(std::array::from_fn(|_| entropy.next_u64() as u8)),
            denials: Tallies::default(),
            clock,
            entropy,
        }))
    }

    /// Returns an access that lets anybody do everything.
    pub fn open(engine: Arc<dyn Engine>) -> Self {
        Self::new(engine, AccessOptions::default())
    }

    /// Returns an access that attributes every request to this caller.
    pub fn fixed(engine: Arc<dyn Engine>, caller: Caller) -> Self {
        Self::new(engine, AccessOptions { everybody: Some(caller), ..AccessOptions::default() })
    }

    /// Returns true if callers need credentials.
    pub fn has_token(&self) -> bool {
        self.0.token_digest.is_some()
    }

    /// Returns the reverse proxy that authenticates people, if one is configured.
    pub fn proxy(&self) -> Option<&Proxy> {
        self.0.proxy.as_ref()
    }

    /// Returns the code of each denial with its count.
    pub fn denials(&self) -> Vec<(&'static str, u64)> {
        self.0.denials.counts()
    }

    /// Returns the caller who sends this bearer token: the root key, an API key or a read token.
    pub async fn resolve(&self, bearer: Option<&[u8]>, peer: Option<IpAddr>) -> EngineResult<Caller> {
        let text = bearer.and_then(|bearer| str::from_utf8(bearer).ok()).unwrap_or_default();
        let found = if bearer.is_some_and(|bearer| self.is_root(bearer)) {
            Ok(self.0.root.clone())
        } else if text.starts_with(READ_TOKEN) {
            Box::pin(self.resolve_signed(READ_TOKEN, text)).await
        } else if self.has_token() {
            self.resolve_api_key(text).await
        } else {
            Ok(self.0.everybody.clone())
        };
        self.finish_resolving(found, peer)
    }

    /// Like [`Self::resolve`], for `/metrics`. An API key that scrapes regularly keeps working during a store outage.
    pub async fn resolve_scraper(&self, bearer: Option<&[u8]>, peer: Option<IpAddr>) -> EngineResult<Caller> {
        let resolved = self.resolve(bearer, peer);
        let Some((key, generation)) = bearer.and_then(|bearer| self.recent_scraper(bearer)) else {
            return resolved.await;
        };

        // Prefer a fresh check, but wait only briefly, so that a hanging store does not use up the scrape's own
        // timeout.
        tokio::select! {
            biased;
            found = resolved => if !found.as_ref().is_err_and(EngineError::is_retryable) { return found },
            () = self.0.clock.sleep(PATIENCE) => {}
        }

        // The store has failed or is too slow, so rely on the key's last known state.
        self.keys()?.note_scrape(key.id);
        self.finish_resolving(Caller::of_key(&key, generation), peer)
    }

    /// If the bearer token is the valid secret of a recently used key, returns the key's last known state and the
    /// secret's generation.
    fn recent_scraper(&self, bearer: &[u8]) -> Option<(Arc<ApiKey>, u32)> {
        let (id, digest) = ApiKeySecret::parse(str::from_utf8(bearer).ok()?)?;
        let key = self.0.keys.as_ref()?.of_scraper(id)?;
        let generation = key.verify(&digest, self.now())?;
        Some((key, generation))
    }

    /// Returns the holder of a read token. Refuses keys, which do not belong in a URL.
    pub async fn resolve_read_token(&self, token: &str, peer: Option<IpAddr>) -> EngineResult<Caller> {
        self.finish_resolving(self.resolve_signed(READ_TOKEN, token).await, peer)
    }

    /// Returns the holder of a cookie from [`login`](Self::login).
    pub async fn resolve_cookie(&self, value: &str, peer: Option<IpAddr>) -> EngineResult<Caller> {
        self.finish_resolving(self.resolve_signed(COOKIE, value).await, peer)
    }

    /// Returns a short text that all nodes of a store share, and that differs between stores. It is no secret.
    pub async fn store_label(&self) -> EngineResult<String> {
        Ok(crate::signed::label(&self.secret_or_own().await?))
    }

    /// Returns the person in the proxy's headers. Returns `None` if the peer is not the proxy, or no user is named.
    ///
    /// `users` and `groups` hold all values of the proxy's two headers.
    pub fn resolve_proxy(
        &self,
        peer: Option<IpAddr>,
        users: &[&[u8]],
        groups: &[&[u8]],
    ) -> EngineResult<Option<Caller>> {
        let found = self.proxy().and_then(|proxy| proxy.person(&self.0.grants, peer, users, groups).transpose());
        found.map(|found| self.finish_resolving(found, peer)).transpose()
    }

    /// Rejects a caller who may call none of the operations that share a route. It needs neither the request's body nor
    /// the store.
    pub fn admit(&self, caller: &Caller, rows: &[&Operation]) -> EngineResult<()> {
        if rows.iter().any(|row| caller.may(row)) {
            return Ok(());
        }

        // Choose the operation whose denial is reported. Prefer one whose scope the caller has, because the reason for
        // refusing that one is more useful than a missing scope.
        let has_scope = |row: &&&Operation| caller.has(row.scope) || row.or_scope.is_some_and(|or| caller.has(or));
        let Some(row) = rows.iter().find(has_scope).or(rows.first()) else {
            return Err(Denial::ScopeMissing.error("no scope grants access to this route"));
        };
        let scope = row.or_scope.filter(|or| caller.has(*or)).unwrap_or(row.scope);
        caller.check(row, scope).inspect_err(|error| self.note_denial(error, caller, row.name))
    }

    /// Runs and audits an action that is not an operation of the engine, such as a login. `target` may be empty.
    pub async fn audited<T>(
        &self,
        caller: &Caller,
        operation: &str,
        target: String,
        action: BoxFuture<'_, EngineResult<T>>,
    ) -> EngineResult<T> {
        let begun = self.begin_audit(caller, operation, target, "").await?;
        let answer = action.await;
        if let Some(begun) = begun {
            begun.end(answer.as_ref().err()).await;
        }
        answer
    }

    /// Returns true if the audit records the calls of this caller.
    pub(crate) fn audits(&self, caller: &Caller) -> bool {
        self.0.audit.is_some() && !matches!(caller.kind(), CallerKind::Anybody | CallerKind::Remote)
    }

    /// Stores an audit entry without an outcome. Returns `None` if this caller is not audited.
    pub(crate) async fn begin_audit(
        &self,
        caller: &Caller,
        operation: &str,
        target: String,
        detail: &str,
    ) -> EngineResult<Option<OpenAuditEntry>> {
        let Some(store) = self.0.audit.clone().filter(|_| self.audits(caller)) else { return Ok(None) };
        let mut call = AuditCall::new(caller.name(), operation);
        call.key_id = caller.credential().map(|key| key.id);
        call.address = caller.address().map(|address| address.to_string());
        call.target = Some(target).filter(|target| !target.is_empty());
        let id = store.begin_audit_with(&call, Some(detail).filter(|detail| !detail.is_empty())).await?;
        Ok(Some(OpenAuditEntry { store, id, call }))
    }

    /// Counts and logs an error if it is a denial.
    pub(crate) fn note_denial(&self, error: &EngineError, caller: &Caller, operation: &str) {
        self.note_denial_at(error, Some(caller.name()), caller.address(), operation);
    }

    /// Counts and logs a denial. The log line quotes nothing from the request, because any part of it might be a
    /// secret.
    fn note_denial_at(&self, error: &EngineError, caller: Option<&str>, address: Option<IpAddr>, operation: &str) {
        if let Some(denial) = Denial::of(error)
            && let Some(repeats) = self.0.denials.add(denial, self.0.clock.monotonic())
        {
            let address = address.map(tracing::field::display);
            tracing::warn!(code = denial.code(), caller, address, operation, repeats, "access was denied");
        }
    }

    /// Fails if the caller's credentials have been revoked or have expired.
    ///
    /// Returns the monotonic time at which to check again, or `None` if the credentials can never become invalid.
    pub(crate) async fn recheck(&self, caller: &Caller) -> EngineResult<Option<Duration>> {
        // An API key must still be valid. Each lookup returns the time until which its answer may be trusted.
        let mut trusted_until = match caller.credential() {
            Some(credential) => Some(self.key(credential).await?.1),
            None => None,
        };

        // A cookie's login must not have been logged out.
        if let Some(login) = caller.login() {
            let (ended, until) = self.0.logouts.of(caller.credential().map(|key| key.id)).await?;
            if ended.contains(login) {
                return Err(unauthorized());
            }
            trusted_until = Some(trusted_until.map_or(until, |key| key.min(until)));
        }

        // Credentials with an expiry must have time left, and are checked again at that expiry at the latest.
        let Some(end) = caller.expires_at() else { return Ok(trusted_until) };
        let checked_at = self.0.clock.monotonic();
        match end.since(self.now()) {
            0 if caller.kind() == CallerKind::ReadToken => {
                Err(Denial::TokenExpired.error("the read token has expired; request a new one"))
            }
            0 => Err(unauthorized()),
            left_ms => {
                Ok(Some(trusted_until.unwrap_or(checked_at + TRUST).min(checked_at + Duration::from_millis(left_ms))))
            }
        }
    }

    /// Makes the caller read-only if the node is.
    pub(crate) fn apply_read_only(&self, caller: Caller) -> Caller {
        if self.0.is_read_only { caller.read_only() } else { caller }
    }

    /// Adds the peer's address and the node's read-only setting to a caller, or counts the denial.
    fn finish_resolving(&self, found: EngineResult<Caller>, peer: Option<IpAddr>) -> EngineResult<Caller> {
        found
            .map(|caller| self.apply_read_only(caller.at(peer)))
            .inspect_err(|error| self.note_denial_at(error, None, peer, "authenticate"))
    }

    /// Returns the time on the store's clock, if there is a store.
    fn now(&self) -> TimestampMs {
        self.0.keys.as_ref().map_or_else(|| self.0.clock.now(), |keys| keys.store.now())
    }

    /// Returns true if these bytes are the root key. It compares digests in constant time, so the duration reveals
    /// nothing.
    fn is_root(&self, given: &[u8]) -> bool {
        self.0.token_digest.is_some_and(|digest| digest.ct_eq(&<[u8; 32]>::from(Sha256::digest(given))).into())
    }

    /// Returns the cache of API keys. Without a root key, API keys are ignored.
    fn keys(&self) -> EngineResult<&Arc<Keys>> {
        self.0.keys.as_ref().filter(|_| self.has_token()).ok_or_else(unauthorized)
    }

    /// Returns the caller who presents this secret of an API key, and records the key's use.
    async fn resolve_api_key(&self, text: &str) -> EngineResult<Caller> {
        let keys = self.keys()?;
        let (id, digest) = ApiKeySecret::parse(text).ok_or_else(unauthorized)?;
        let (key, _) = keys.get_matching(id, &|key| key.verify(&digest, self.now()).is_some()).await?;
        let key = key.ok_or_else(unauthorized)?;
        let now = self.now();
        let generation = key.verify(&digest, now).ok_or_else(unauthorized)?;

        keys.note_use(&key, now);
        if generation != key.generation {
            keys.note_old_secret(&key);
        }
        Caller::of_key(&key, generation)
    }

    /// Returns an API key if it still accepts this generation of its secret, with the time at which to check it again.
    async fn key(&self, Credential { id, generation }: Credential) -> EngineResult<(Arc<ApiKey>, Duration)> {
        let (key, until) = self.keys()?.get_matching(id, &|key| key.generation >= generation).await?;
        Ok((key.filter(|key| key.accepts(generation, self.now())).ok_or_else(unauthorized)?, until))
    }

    /// Returns the holder of a cookie or a read token. The signature is checked first, so a forgery causes no read of
    /// an API key.
    async fn resolve_signed(&self, prefix: &str, text: &str) -> EngineResult<Caller> {
        let claims = Claims::read(prefix, text).ok_or_else(unauthorized)?;
        if !claims.are_signed_in(text, &self.secret_or_own().await?, self.0.token_digest.as_ref()) {
            return Err(unauthorized());
        }

        // The holder's rights come from the key that has issued the cookie or token, which must still be valid.
        let issuer = match claims.issuer {
            Some(credential) => {
                let (key, _) = self.key(credential).await?;
                self.keys()?.note_use(&key, self.now());
                Caller::of_key(&key, credential.generation)?
            }
            None => self.0.root.clone(),
        };
        let caller = issuer.with_claims(claims.expires_at, claims.token_target);
        self.recheck(&caller).await.map(|_| caller)
    }

    /// Returns the signing secret that all nodes share.
    async fn secret(&self) -> EngineResult<SigningSecret> {
        let Some(keys) = &self.0.keys else { return Ok(self.0.own_secret.clone()) };
        if let Some(secret) = self.0.stored_secret.get() {
            return Ok(secret.clone());
        }
        tokio::select! {
            biased;
            secret = self.0.stored_secret.get_or_try_init(|| keys.store.signing_secret()) => secret.cloned(),
            () = self.0.clock.sleep(READ_MAX) => Err(cannot_verify("the store did not respond in time")),
        }
    }

    /// Returns the shared signing secret, or this process's own if the keystore cannot store one.
    async fn secret_or_own(&self) -> EngineResult<SigningSecret> {
        self.secret().await.or_else(|error| match error.root() {
            EngineError::Unavailable { .. } => Ok(self.0.own_secret.clone()),
            _ => Err(cannot_verify(&format!("the signing secret cannot be read: {}", error.code()))),
        })
    }
}
