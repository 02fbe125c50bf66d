//! Splits a MessagePack message from another node into its values. It checks all lengths and the nesting before the
//! message is deserialised, so that a damaged one cannot cause a huge allocation or overflow the stack.

/// The deepest nesting of arrays and maps in the engine's own messages. An `EngineError` takes two levels for each
/// context that wraps it.
pub(super) const ENGINE_DEPTH_MAX: usize = 64;

/// The deepest nesting in an application's value. It allows everything that `serde_json` reads.
pub(super) const VALUE_DEPTH_MAX: usize = 128;

const CUT_SHORT: &str = "it is shorter than its lengths say";

/// A scalar, or the head of an array or a map with the number of its entries.
#[derive(Clone, Copy)]
pub(super) enum Head<'a> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    Array(u64),
    Map(u64),
}

/// Checks that `bytes` are exactly one MessagePack value of at most `depth_max` levels.
pub(super) fn check(mut bytes: &[u8], depth_max: usize) -> Result<(), &'static str> {
    skip(&mut bytes, depth_max)?;
    if bytes.is_empty() { Ok(()) } else { Err("bytes are left over") }
}

/// Skips one whole value.
pub(super) fn skip(bytes: &mut &[u8], depth_max: usize) -> Result<(), &'static str> {
    // The number of values still to come at each open level.
    let left = &mut [0_u64; VALUE_DEPTH_MAX + 1][..=depth_max];
    let mut depth = 0;
    left[0] = 1;
    loop {
        while left[depth] == 0 {
            if depth == 0 {
                return Ok(());
            }
            depth -= 1;
        }
        left[depth] -= 1;
        let members = match head(bytes)? {
            Head::Array(items) => items,
            Head::Map(entries) => 2 * entries,
            _ => 0,
        };
        if members > 0 {
            depth += 1;
            *left.get_mut(depth).ok_or("it is nested too deeply")? = members;
        }
    }
}

/// Consumes the next scalar, or the header of the next array or map.
pub(super) fn head<'a>(bytes: &mut &'a [u8]) -> Result<Head<'a>, &'static str> {
    let marker = number(bytes, 1)?;
    // The first byte is the marker of the MessagePack specification. Within a range such as `0xcc..=0xcf`, each further
    // marker doubles the size of the number or length that follows.
    Ok(match marker {
        0x00..=0x7f => Head::Unsigned(marker),
        0x80..=0x8f => Head::Map(marker - 0x80),
        0x90..=0x9f => Head::Array(marker - 0x90),
        0xa0..=0xbf => Head::Text(take(bytes, marker - 0xa0)?),
        0xc0 => Head::Nil,
        0xc2 | 0xc3 => Head::Bool(marker == 0xc3),
        0xc4..=0xc6 => Head::Bytes(counted(bytes, 1 << (marker - 0xc4))?),
        0xca => Head::Float(f32::from_bits(number(bytes, 4)? as u32).into()),
        0xcb => Head::Float(f64::from_bits(number(bytes, 8)?)),
        0xcc..=0xcf => Head::Unsigned(number(bytes, 1 << (marker - 0xcc))?),
        0xd0..=0xd3 => {
            let size = 1 << (marker - 0xd0);
            // The shift back extends the sign.
            let spare = 64 - 8 * size;
            Head::Signed((number(bytes, size)? << spare) as i64 >> spare)
        }
        0xd9..=0xdb => Head::Text(counted(bytes, 1 << (marker - 0xd9))?),
        0xdc | 0xdd => Head::Array(number(bytes, 2 << (marker - 0xdc))?),
        0xde | 0xdf => Head::Map(number(bytes, 2 << (marker - 0xde))?),
        0xe0..=0xff => Head::Signed(marker as i64 - 0x100),
        _ => return Err("it has an extension type or a reserved marker"),
    })
}

/// Takes a length of `size` bytes, and then that many bytes.
fn counted<'a>(bytes: &mut &'a [u8], size: u64) -> Result<&'a [u8], &'static str> {
    number(bytes, size).and_then(|length| take(bytes, length))
}

/// Consumes a big-endian number of `size` bytes.
fn number(bytes: &mut &[u8], size: u64) -> Result<u64, &'static str> {
    Ok(take(bytes, size)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

fn take<'a>(bytes: &mut &'a [u8], size: u64) -> Result<&'a [u8], &'static str> {
    bytes.split_off(..size as usize).ok_or(CUT_SHORT)
}
