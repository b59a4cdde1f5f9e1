//! Time series.
use super::*;
pub(super) const TYPE: u64 = 0x4d20_c1f9_360f_1000;
pub(in crate::rdb::values) fn write_part(
    _: &engine::value::series::Series,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}

pub(super) fn read(
    _: u64,
    reader: &mut Reader<'_>,
) -> Result<engine::value::series::Series, Fault> {
    Err(reader.fault(FaultKind::Module))
}
