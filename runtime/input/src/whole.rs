//! Takes `60000.0` as a whole number. Python computes durations in that form.

/// From here on, several whole numbers share one float.
const EXACT_END: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// Returns the whole number that a float stands for without doubt.
pub(crate) fn exact(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < EXACT_END).then_some(number as i64)
}
