//! Checks the lengths and the nesting of a message before anything is allocated for it.
//!
//! The depth limit of `rmp-serde` does not count enums, and replies and commands nest through enums.

/// The deepest nesting of arrays and maps. An error takes two levels for each context.
const DEPTH_MAX: usize = 64;

const CUT_SHORT: &str = "it is shorter than its lengths say";

/// Checks that `bytes` are exactly one MessagePack value within the depth limit.
pub(super) fn check(mut bytes: &[u8]) -> Result<(), &'static str> {
    // The number of values still to come at each open level.
    let mut left = [0_u64; DEPTH_MAX + 1];
    let mut depth = 0;
    left[0] = 1;
    loop {
        while left[depth] == 0 {
            if depth == 0 {
                return if bytes.is_empty() { Ok(()) } else { Err("bytes are left over") };
            }
            depth -= 1;
        }
        left[depth] -= 1;
        let members = skip_head(&mut bytes)?;
        if members > 0 {
            depth += 1;
            *left.get_mut(depth).ok_or("it is nested too deeply")? = members;
        }
    }
}

/// Skips a scalar, or the head of an array or map. Returns the number of values inside.
fn skip_head(bytes: &mut &[u8]) -> Result<u64, &'static str> {
    let marker = number(bytes, 1)?;
    let size = match marker {
        0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => 0,
        0x80..=0x8f => return Ok(2 * (marker - 0x80)),
        0x90..=0x9f => return Ok(marker - 0x90),
        0xdc | 0xdd => return number(bytes, 2 << (marker - 0xdc)),
        0xde | 0xdf => return Ok(2 * number(bytes, 2 << (marker - 0xde))?),
        // Text.
        0xa0..=0xbf => marker - 0xa0,
        0xd9..=0xdb => number(bytes, 1 << (marker - 0xd9))?,
        // Bytes.
        0xc4..=0xc6 => number(bytes, 1 << (marker - 0xc4))?,
        // Floats, unsigned and signed integers.
        0xca | 0xcb => 4 << (marker - 0xca),
        0xcc..=0xcf => 1 << (marker - 0xcc),
        0xd0..=0xd3 => 1 << (marker - 0xd0),
        _ => return Err("it has an extension type or a reserved marker"),
    };
    take(bytes, size).map(|_| 0)
}

fn number(bytes: &mut &[u8], size: u64) -> Result<u64, &'static str> {
    Ok(take(bytes, size)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

fn take<'a>(bytes: &mut &'a [u8], size: u64) -> Result<&'a [u8], &'static str> {
    bytes.split_off(..size as usize).ok_or(CUT_SHORT)
}
