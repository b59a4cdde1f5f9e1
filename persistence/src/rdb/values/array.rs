//! Arrays.
use super::Writer;
pub(in crate::rdb::values) fn write_part(
    _: &engine::value::array::Array,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}
