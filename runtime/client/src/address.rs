//! Checks a server's address and token, and encodes text for paths.

use crate::error::Error;
use hyper::Uri;
use hyper::header::HeaderValue;

const FORM: &str = "the address must have the form http://host[:port] or https://host[:port]";

/// A server's address. It may end with the path prefix of a proxy.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub base: String,
    pub is_https: bool,
}

impl Address {
    pub fn parse(url: &str) -> Result<Self, Error> {
        let base = url.trim().trim_end_matches('/');
        let wrong = |reason| Error::Url { url: without_secrets(url), reason };
        let uri: Uri = base.parse().map_err(|_| wrong(FORM))?;
        let is_https = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(wrong("the address must begin with http:// or https://")),
        };
        let authority = uri.authority().ok_or_else(|| wrong(FORM))?;
        if base.contains('@') {
            return Err(wrong("the address must not contain a user or password; pass the token separately"));
        }
        // The connector would replace a port that it cannot read with the default one.
        if authority.as_str() != authority.host() && authority.port_u16().is_none() {
            return Err(wrong("the port in the address must be a number up to 65535"));
        }
        if authority.host().is_empty() || base.contains(['?', '#']) {
            return Err(wrong(FORM));
        }
        Ok(Self { base: base.to_owned(), is_https })
    }
}

/// Removes the parts of a refused address in which people put credentials.
fn without_secrets(url: &str) -> String {
    let shown = url.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, host)| format!("…@{host}"));
    shown.split_once('?').map_or_else(|| shown.clone(), |(before, _)| format!("{before}?…"))
}

/// Builds the `Authorization` header. An empty token counts as none.
pub(crate) fn bearer(token: Option<&str>) -> Result<Option<HeaderValue>, Error> {
    let Some(token) = token.map(str::trim).filter(|token| !token.is_empty()) else { return Ok(None) };
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Error::Token);
    }
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| Error::Token)?;
    value.set_sensitive(true);
    Ok(Some(value))
}

/// Percent-encodes text for a path segment or a query value.
pub fn encoded(text: &str) -> String {
    text.bytes().fold(String::with_capacity(text.len()), |mut encoded, byte| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push('%');
            encoded.extend([byte >> 4, byte & 15].map(|digit| char::from(b"0123456789ABCDEF"[usize::from(digit)])));
        }
        encoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (url, base, is_https) in [
            ("http://localhost", "http://localhost", false),
            (" http://[::1]:1/\r", "http://[::1]:1", false),
            ("HTTPS://host/leasehold/", "HTTPS://host/leasehold", true),
        ] {
            let address = Address::parse(url).unwrap();
            assert_eq!((address.base.as_str(), address.is_https), (base, is_https));
        }
    }

    #[test]
    fn a_refused_address_is_shown_without_its_secrets() {
        let malformed =
            ["", "localhost:7420", "http://", "http://:1", "http://h:74200", "ftp://h", "a b", "http://h#x"];
        let secret = ["https://u:hunter2@h", "http://u:1/hunter2@h", "u:hunter2@h", "http://h/?token=hunter2"];
        for url in malformed.into_iter().chain(secret) {
            let error = Address::parse(url).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn an_empty_token_is_none_and_a_line_end_is_dropped() {
        assert_eq!((bearer(Some("")), bearer(Some(" \r"))), (Ok(None), Ok(None)));
        assert_eq!(bearer(Some("abc\r\n")).unwrap().unwrap(), "Bearer abc");
        for token in ["a b", "ö", "a\nb"] {
            assert_eq!(bearer(Some(token)), Err(Error::Token), "{token}");
        }
    }

    #[test]
    fn reserved_characters_are_encoded() {
        assert_eq!(encoded("{fp:0}:a-b/ü"), "%7Bfp%3A0%7D%3Aa-b%2F%C3%BC");
    }
}
