//! The values of live actors, which must arrive on another node as they were sent.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};

use bytes::Bytes;
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_core::wire::{decode_message, decode_value, encode_value};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

#[derive(Debug, Serialize, Deserialize)]
struct Field<T> {
    value: T,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged<T> {
    Only { value: T },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<A, B> {
    First(A),
    Second(B),
}

#[derive(Debug, Serialize, Deserialize)]
struct Flattened<T> {
    #[serde(flatten)]
    inner: T,
}

/// Compares the debug texts, so that NaN equals itself.
#[track_caller]
fn arrives<T: Serialize + DeserializeOwned + Debug>(value: T) {
    let bytes = encode_value(&value).unwrap();
    for decoded in [decode_message::<T>(&bytes), decode_value::<T>(&bytes)] {
        assert_eq!(format!("{:?}", decoded.unwrap()), format!("{value:?}"));
    }
}

/// Sends the value by itself, and inside each kind of type that serde reads through a buffer.
#[track_caller]
fn arrives_in_any_type<T: Serialize + DeserializeOwned + Debug + Clone>(value: T) {
    arrives(Tagged::Only { value: value.clone() });
    arrives(Untagged::<T, Value>::First(value.clone()));
    arrives(Flattened { inner: Field { value: value.clone() } });
    arrives(Flattened { inner: Some(Field { value: value.clone() }) });
    arrives(value);
}

#[test]
fn a_type_with_two_forms_arrives_in_any_type() {
    arrives_in_any_type(ADDRESS);
    arrives_in_any_type(uuid::Uuid::from_u128(7));
    arrives(Flattened::<Option<Field<IpAddr>>> { inner: None });
}

#[test]
fn bytes_and_text_stay_apart() {
    for bytes in [&b""[..], b"text", b"\xff\x00"] {
        arrives((Untagged::<String, Bytes>::Second(bytes.into()), "after".to_owned()));
        arrives_in_any_type(Bytes::from(bytes));
    }
    arrives(Untagged::<String, Bytes>::First("text".into()));
}

#[test]
fn bytes_are_not_enlarged_and_can_be_read_as_a_list() {
    let encoded = encode_value(&(Bytes::from(vec![200; 1_000]), 7)).unwrap();
    assert!(encoded.len() < 1_010);
    assert_eq!(decode_message(&encoded), Ok((vec![Some(200_u8); 1_000], 7)));
    assert_eq!(decode_value::<(Vec<IgnoredAny>, u8)>(&encoded).unwrap().1, 7);
}

#[test]
fn wide_numbers_and_raw_json_arrive() {
    arrives(Field { value: (u128::MAX, 1_u128, i128::MIN) });
    arrives(Field { value: RawValue::from_string(r#"{"n": 1.10}"#.into()).unwrap() });
}

#[test]
fn values_that_json_would_lose_arrive() {
    arrives_in_any_type(BTreeMap::from([(1_u32, ADDRESS)]));
    arrives_in_any_type(BTreeMap::from([((1, -1), true)]));
    arrives_in_any_type([Some(f64::NAN), Some(f64::INFINITY), Some(0.1 + 0.2)]);
}

#[test]
fn a_value_may_be_as_deep_as_json() {
    let nested = |levels| (0..levels).fold(json!(1), |inner, _| json!({ "inner": inner }));
    arrives_in_any_type(nested(120));
    arrives(nested(128));
    let error = decode_value::<Value>(&encode_value(&nested(129)).unwrap()).unwrap_err();
    assert!(error.to_string().contains("nested too deeply"), "{error}");
}

#[test]
fn an_unknown_field_refuses_only_an_argument_and_only_if_it_is_set() {
    let with_later = |later: Value| encode_value(&json!({ "value": 1, "later": later })).unwrap();
    assert!(decode_message::<Field<u8>>(&with_later(Value::Null)).is_ok());
    assert!(decode_value::<Field<u8>>(&with_later(json!([1]))).is_ok());
    let error = decode_message::<Field<u8>>(&with_later(json!([1]))).unwrap_err();
    assert!(error.to_string().contains("unknown field `later`"), "{error}");
}

#[test]
fn a_value_of_another_type_is_invalid_input() {
    let error = decode_value::<u8>(&encode_value("text").unwrap()).unwrap_err();
    assert!(matches!(error, EngineError::Validation { kind: ValidationKind::InvalidInput, .. }), "{error:?}");
}
