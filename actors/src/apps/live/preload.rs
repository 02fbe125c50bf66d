//! Asks the processor to load an actor's memory before a message needs it.
//!
//! Among many actors, that memory is rarely in the cache. The atomic operations of a call would otherwise make the
//! processor wait for one cache line after the other.

const CACHE_LINE: usize = 64;

/// Starts to load a value, or its first `bytes_max` bytes.
#[inline(always)]
pub(super) fn preload<T: ?Sized>(value: &T, bytes_max: usize) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    for line in 0..=size_of_val(value).min(bytes_max) / CACHE_LINE {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(line * CACHE_LINE));
    }
}
