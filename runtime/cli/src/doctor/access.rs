//! Warns of a token that travels without TLS, and of keys that are about to expire.

use super::{Finding, in_time, of_failed_read};
use crate::address::is_on_this_machine;
use crate::error::CliError;
use crate::server::Server;
use crate::{api_key, time};
use leasehold_core::time::TimestampMs;

const KEYS: &str = "api keys";

/// A key that ends within this time causes a warning: 14 days.
const SOON_MS: i64 = 14 * 86_400_000;

/// The keys that a warning names.
const NAMED_MAX: usize = 5;

/// Warns if the token goes to another machine in plain text.
pub(super) fn plain_token<'a>(mut urls: impl Iterator<Item = &'a str>, token: Option<&str>) -> Option<Finding> {
    token.filter(|token| !token.trim().is_empty())?;
    let url = urls.find(|url| url.to_lowercase().starts_with("http:") && !is_on_this_machine(url))?;
    let remedy = "set http.tls_cert and http.tls_key on the server, or put it behind a TLS proxy; then use https://";
    Some(Finding::warning("tls", format!("the token is sent to {url} without TLS, so it can be intercepted"), remedy))
}

/// Checks all keys, or the caller's own if it may not list them. Returns nothing for a server without keys.
pub(super) async fn expiring_keys(server: &Server) -> Option<Finding> {
    let read = async {
        let keys = match api_key::all(server, None).await {
            Ok(keys) => keys.into_iter().map(|key| (key.name, key.expires_at.map(|at| at.0))).collect(),
            Err(error) if error.is_forbidden() => {
                let caller = server.ask(Box::pin(server.engine.whoami())).await?;
                vec![(caller.name, caller.expires_at.map(|at| at.0))]
            }
            Err(error) => return Err(error),
        };
        Ok::<_, CliError>(judge(keys, server.now().await?))
    };
    match in_time(server, Box::pin(read)).await {
        Ok(finding) => finding,
        Err(error) if error.is_forbidden() => None,
        Err(error) => Some(of_failed_read(KEYS, &error)),
    }
}

/// Builds the finding from the name and the expiry of each key.
fn judge(keys: Vec<(String, Option<TimestampMs>)>, now: TimestampMs) -> Option<Finding> {
    let seen = keys.len();
    let mut ending: Vec<_> = keys.into_iter().filter_map(|(name, end)| Some((end?.0 - now.0, name))).collect();
    ending.retain(|(left, _)| *left <= SOON_MS);
    if ending.is_empty() {
        return (seen > 0).then(|| Finding::ok(KEYS, format!("{seen} checked; none expires within 14 days")));
    }
    // Those that still work come first.
    ending.sort_by_key(|(left, _)| (*left <= 0, left.abs()));
    let named = ending.iter().take(NAMED_MAX).map(|(left, name)| match *left {
        1.. => format!("{name} expires in {}", time::age(*left)),
        _ => format!("{name} expired {} ago", time::age(-left)),
    });
    let more = (ending.len() > NAMED_MAX).then(|| format!("and {} more", ending.len() - NAMED_MAX));
    let remedy = "renew each with `leasehold api-key rotate NAME --expires 90d`, or revoke it";
    Some(Finding::warning(KEYS, named.chain(more).collect::<Vec<_>>().join(", "), remedy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Verdict;

    #[test]
    fn only_a_token_in_plain_text_to_another_machine_causes_a_warning() {
        let warns = |url, token| plain_token(["https://a.invalid", url].into_iter(), token).is_some();
        for url in
            ["http://work.invalid", "HTTP://192.0.2.1:7420/x", "http://[2001:db8::1]:1", "http://localhost.invalid"]
        {
            assert!(warns(url, Some("t")) && !warns(url, Some("")) && !warns(url, None), "{url}");
        }
        for url in
            ["https://work.invalid", "http://127.0.0.2:1", "http://[::1]:1", "http://LocalHost/x", "http://0.0.0.0"]
        {
            assert!(!warns(url, Some("t")), "{url}");
        }
    }

    #[test]
    fn a_key_is_named_from_two_weeks_before_its_end() {
        let key = |name: &str, end: Option<i64>| (name.to_owned(), end.map(TimestampMs));
        let mut keys = vec![key("lasting", None), key("later", Some(SOON_MS + 1))];
        assert_eq!(judge(Vec::new(), TimestampMs(0)), None);
        assert_eq!(judge(keys.clone(), TimestampMs(0)).unwrap().verdict, Verdict::Ok);
        keys.push(key("old", Some(-59_999)));
        let found = judge(keys, TimestampMs(1)).unwrap();
        assert_eq!(
            (found.verdict, found.detail.as_str()),
            (Verdict::Warning, "later expires in 14d, old expired 1m ago")
        );
    }
}
