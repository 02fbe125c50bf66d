//! Finds the API key or the read token (`read_token.rs`) in a request. `auth.rs` verifies it.

use crate::error::Refusal;
use axum::extract::Request;
use axum::http::header::AUTHORIZATION;

const SCHEME: &[u8] = b"Bearer ";
const PARAMETER: &str = "token=";

/// Returns the bearer token of a request.
pub(crate) fn presented(request: &Request) -> Option<&[u8]> {
    bearer(request.headers().get(AUTHORIZATION)?.as_bytes())
}

/// Returns the token after the scheme, which is matched case-insensitively.
fn bearer(header: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = header.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then_some(rest)
}

/// Returns true if a request has a read token as its bearer, or any token in its query.
pub(crate) fn has_read_token(request: &Request) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with(PARAMETER)))
        || presented(request).is_some_and(leasehold_access::is_read_token)
}

/// Removes the parameter `token` from a request, so that no handler, message or log repeats it.
pub(crate) fn take_from_query(request: &mut Request) -> Result<Option<String>, Refusal> {
    let pairs = request.uri().query().unwrap_or_default().split('&');
    let (tokens, others): (Vec<_>, Vec<_>) = pairs.partition(|pair| pair.starts_with(PARAMETER));
    let token = match tokens[..] {
        [] => return Ok(None),
        [pair] => form_urlencoded::parse(pair.as_bytes()).next().map(|(_, token)| token.into_owned()),
        _ => return Err(Refusal::invalid_input("query: `token` appears twice; send it once")),
    };
    let rest = format!("{}?{}", request.uri().path(), others.join("&"));
    *request.uri_mut() = rest.parse().map_err(|error| Refusal::invalid_input(format!("query: {error}")))?;
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_is_read_in_either_case() {
        assert_eq!(bearer(b"Bearer abc"), Some(&b"abc"[..]));
        assert_eq!(bearer(b"bearer abc"), Some(&b"abc"[..]));
        for other in ["Basic abc", "Bearer", "Bear", "", "abc"] {
            assert_eq!(bearer(other.as_bytes()), None, "{other}");
        }
    }
}
