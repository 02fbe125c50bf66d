//! Issues cookies and read tokens, and ends logins.
//!
//! Both are signed texts that the server need not store. A cookie stands for the key with which somebody has logged in,
//! and a read token lets a browser read one execution or actor without a key.

use super::Access;
use crate::caller::{Caller, CallerKind, TokenTarget, beyond_token};
use crate::denial::Denial;
use crate::signed::{COOKIE, Claims, LOGIN_TTL, READ_TOKEN_TTL, READ_TOKEN_TTL_MAX, Signed};
use leasehold_contract::{EngineError, EngineResult, ReadActor};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use leasehold_operations::Scope;
use std::net::IpAddr;
use std::time::Duration;

/// The name under which a denial to issue a read token is logged.
const READ_TOKEN: &str = "read_token";

/// The maximum size of an actor token's field names, as JSON. A token must fit into a URL.
const FIELDS_BYTES_MAX: usize = 1024;

impl Access {
    /// Checks the root key or an API key, and returns the value of a cookie that stands for it.
    pub async fn login(&self, key: &str, peer: Option<IpAddr>) -> EngineResult<Signed> {
        // A pasted key may come with whitespace or a byte order mark.
        let trimmed = key.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        let is_root = self.is_root(key.as_bytes()) || self.is_root(trimmed.as_bytes());
        let found = if is_root { Ok(self.0.root.clone()) } else { self.resolve_api_key(trimmed).await };
        let caller = self.finish_resolving(found, peer)?;
        self.audited(&caller, "login", String::new(), Box::pin(self.cookie(&caller))).await
    }

    /// Signs a login cookie.
    ///
    /// A login has no id of its own: a logout records the cookie's signed expiry instead. That has two consequences:
    ///
    /// * A new cookie must not have the expiry of a login that was logged out, so it moves on by a millisecond.
    /// * The signed expiry is not shortened to the key's expiry, which several logins would then share. The key's
    ///   expiry is checked separately.
    async fn cookie(&self, caller: &Caller) -> EngineResult<Signed> {
        let issuer = caller.credential();
        let (logged_out, _) = self.0.logouts.of(issuer.map(|key| key.id)).await?;
        let mut expires_at = self.now().plus(LOGIN_TTL.as_millis() as u64);
        while logged_out.contains(expires_at) {
            expires_at = expires_at.plus(1);
        }
        let signed = Claims { issuer, expires_at, token_target: None }
            .sign(&self.secret_or_own().await?, self.0.token_digest.as_ref());
        Ok(Signed { expires_at: caller.expires_at().map_or(expires_at, |own| own.min(expires_at)), ..signed })
    }

    /// Ends the login of a cookie, on every node within five seconds. An invalid cookie changes nothing.
    pub async fn logout(&self, cookie: &str, peer: Option<IpAddr>) -> EngineResult<()> {
        let caller = match self.resolve_signed(COOKIE, cookie).await {
            Err(error) if Denial::of(&error).is_some() => return Ok(()),
            found => found?.at(peer),
        };
        let Some(login) = caller.login() else { return Ok(()) };
        let end = self.0.logouts.add(caller.credential().map(|key| key.id), login, self.now());
        self.audited(&caller, "logout", String::new(), Box::pin(end)).await
    }

    /// Returns a token that reads the output, state and result of one execution. It becomes invalid with the caller's
    /// key.
    pub async fn read_token(&self, caller: &Caller, id: ExecutionId, ttl: Option<Duration>) -> EngineResult<Signed> {
        let expires_at = self.token_expiry(caller, ttl)?;
        let execution = self.0.engine.read_execution_info(id).await?.filter(|execution| caller.sees(execution));
        let created_at_text = execution.ok_or_else(EngineError::execution_not_found)?.created_at;
        let created_at = created_at_text
            .parse()
            .map_err(|_| EngineError::corruption("execution", "created_at", &created_at_text))?;
        self.token(caller, expires_at, TokenTarget::Execution(id, TimestampMs(created_at))).await
    }

    /// Returns a token that reads and watches top-level `fields` of one actor's state, or all with `*`.
    ///
    /// The actor need not have a state yet. The token becomes invalid with the caller's key.
    pub async fn actor_token(
        &self,
        caller: &Caller,
        actor: &ReadActor,
        fields: Vec<String>,
        ttl: Option<Duration>,
    ) -> EngineResult<Signed> {
        let expires_at = self.token_expiry(caller, ttl)?;
        let address = actor.clone().in_namespace(actor.namespace.as_ref().or(caller.namespace()).cloned()).address()?;
        caller.check_namespace(&address.namespace).inspect_err(|error| self.note_denial(error, caller, READ_TOKEN))?;

        let is_mixed = fields.len() > 1 && fields.iter().any(|field| field == "*");
        if fields.is_empty() || is_mixed || serde_json::json!(fields).to_string().len() > FIELDS_BYTES_MAX {
            return Err(EngineError::invalid_input(format!(
                "fields: list the state fields that a browser may see (at most {FIELDS_BYTES_MAX} bytes in total), \
                 or pass only * for all fields"
            )));
        }
        self.token(caller, expires_at, TokenTarget::Actor(address, fields)).await
    }

    /// Checks that the caller may issue a read token with this lifetime, and returns the token's expiry.
    fn token_expiry(&self, caller: &Caller, ttl: Option<Duration>) -> EngineResult<TimestampMs> {
        let allowed = match caller.kind() {
            CallerKind::Root | CallerKind::Anybody | CallerKind::Key => caller.require(Scope::Payloads, READ_TOKEN),
            CallerKind::ReadToken => Err(beyond_token()),
            _ => Err(Denial::ScopeMissing.error("you cannot create a read token with a login; use an API key")),
        };
        allowed.inspect_err(|error| self.note_denial(error, caller, READ_TOKEN))?;

        let ttl = ttl.unwrap_or(READ_TOKEN_TTL);
        if !(Duration::from_secs(1)..=READ_TOKEN_TTL_MAX).contains(&ttl) {
            let given = ttl.as_millis();
            let most = READ_TOKEN_TTL_MAX.as_millis();
            return Err(EngineError::invalid_input(format!("ttl_ms: must be from 1000 to {most}, but is {given}")));
        }
        let end = self.now().plus(ttl.as_millis() as u64);
        Ok(caller.expires_at().map_or(end, |own| own.min(end)))
    }

    /// Signs a read token. Unlike a cookie, it fails if the keystore cannot store a shared secret.
    async fn token(&self, caller: &Caller, expires_at: TimestampMs, token_target: TokenTarget) -> EngineResult<Signed> {
        let claims = Claims { issuer: caller.credential(), expires_at, token_target: Some(token_target) };
        Ok(claims.sign(&self.secret().await?, self.0.token_digest.as_ref()))
    }
}
