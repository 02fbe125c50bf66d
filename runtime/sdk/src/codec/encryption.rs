//! Encrypts values with AES-256-GCM, under named keys.

use super::envelope::{BoxError, DAMAGED, Layer, Members};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use leasehold_contract::{EngineError, EngineResult};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::hmac::{self, HMAC_SHA256};
use std::collections::BTreeMap;

/// The layer that encrypts.
///
/// ```
/// # use leasehold_sdk::codec::Codec;
/// # use leasehold_sdk::codec::Encryption;
/// # async fn example(old: &str, new: &str) -> anyhow::Result<()> {
/// let codec = Codec::new().layer(Encryption::new([("k1", old), ("k2", new)], "k2")?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Encryption {
    /// The name of the key that encrypts new values.
    current: String,
    keys: BTreeMap<String, Key>,
}

/// Three keys that are derived from one secret, one for each purpose. `ring` leaves secrets out of their `Debug`.
#[derive(Clone, Debug)]
struct Key {
    cipher: LessSafeKey,
    /// Derives the nonce of each value.
    nonces: hmac::Key,
    /// Computes the digests by which the engine recognises a duplicate payload.
    digests: hmac::Key,
}

impl Key {
    /// Derives the keys from a secret of 64 hex digits.
    fn parse(hex: &str) -> Option<Self> {
        let digits: Vec<u32> = hex.trim().chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
        let digits = <[u32; 64]>::try_from(digits).ok()?;
        let secret: Vec<u8> = digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect();
        let derived = |purpose: &[u8]| hmac::sign(&hmac::Key::new(HMAC_SHA256, &secret), purpose);
        let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, derived(b"cipher").as_ref()).ok()?);
        let signer = |purpose: &[u8]| hmac::Key::new(HMAC_SHA256, derived(purpose).as_ref());
        Some(Self { cipher, nonces: signer(b"nonce"), digests: signer(b"digest") })
    }

    /// Decrypts the base64 of a nonce, a ciphertext and its tag.
    fn open(&self, text: &str) -> Option<Vec<u8>> {
        let mut sealed = STANDARD.decode(text).ok()?;
        let nonce = Nonce::assume_unique_for_key(*sealed.first_chunk()?);
        let length = self.cipher.open_within(nonce, Aad::empty(), &mut sealed, NONCE_LEN..).ok()?.len();
        sealed.truncate(length);
        Some(sealed)
    }
}

impl Encryption {
    /// Writes with the key `current`, and reads with all `keys`. A key has 64 hex digits: `openssl rand -hex 32`.
    pub fn new<'a>(keys: impl IntoIterator<Item = (&'a str, &'a str)>, current: &str) -> EngineResult<Self> {
        let parse = |(name, hex): (&str, &str)| {
            let is_fit = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
            if !(1..=32).contains(&name.len()) || !name.bytes().all(is_fit) {
                return Err(
                    "encryption key names must have 1 to 32 letters, digits, dots, dashes or underscores".to_owned()
                );
            }
            let wrong = || format!("the key {name:?} must have 64 hex digits; make one with `openssl rand -hex 32`");
            Key::parse(hex).map(|key| (name.to_owned(), key)).ok_or_else(wrong)
        };
        let keys: Result<BTreeMap<_, _>, String> = keys.into_iter().map(parse).collect();
        let keys = keys.map_err(EngineError::invalid_input)?;
        if !keys.contains_key(current) {
            let detail = format!("current must name one of the encryption keys: {:?}", keys.keys());
            return Err(EngineError::invalid_input(detail));
        }
        Ok(Self { current: current.to_owned(), keys })
    }
}

impl Layer for Encryption {
    fn name(&self) -> &'static str {
        "aes-256-gcm"
    }

    fn encode(&self, data: &[u8], salt: &[u8]) -> Result<Members, BoxError> {
        let key = &self.keys[&self.current];

        // The nonce is an HMAC of the salt and the data, because the engine recognises a repeat by its bytes. A nonce
        // therefore repeats only for the same content, which is safe.
        let mut signing = hmac::Context::with_key(&key.nonces);
        signing.update(digest(&SHA256, salt).as_ref());
        signing.update(data);
        let mut sealed = [&signing.sign().as_ref()[..NONCE_LEN], data].concat();
        let tag = Nonce::try_assume_unique_for_key(&sealed[..NONCE_LEN])
            .and_then(|nonce| key.cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut sealed[NONCE_LEN..]));
        sealed.extend_from_slice(tag.or(Err("the value is too long for AES-GCM"))?.as_ref());
        Ok([("data".to_owned(), STANDARD.encode(sealed)), ("key".to_owned(), self.current.clone())].into())
    }

    fn current_key(&self) -> Option<&str> {
        Some(&self.current)
    }

    fn digests(&self, data: &[u8], salt: &[u8]) -> Vec<String> {
        let hashes = [digest(&SHA256, salt).as_ref(), digest(&SHA256, data).as_ref()].concat();
        let names = std::iter::once(&self.current).chain(self.keys.keys().filter(|name| **name != self.current));
        names.map(|name| STANDARD.encode(&hmac::sign(&self.keys[name].digests, &hashes).as_ref()[..12])).collect()
    }

    fn decode(&self, members: &Members) -> Result<Vec<u8>, BoxError> {
        let (name, data) = members.get("key").zip(members.get("data")).ok_or(DAMAGED)?;
        let missing = || format!("the key {name:?} is missing; add it to this program's codec");
        let changed = || {
            format!("decryption failed: the value was modified, or was encrypted with a different key named {name:?}")
        };
        Ok(self.keys.get(name).ok_or_else(missing)?.open(data).ok_or_else(changed)?)
    }
}
