//! Sketches.
use super::*;
pub(super) const CUCKOO: u64 = 0x3016_e5a2_8982_1400;
pub(in crate::rdb::values) fn write_cuckoo(
    _: &engine::value::sketches::Cuckoo,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}

pub(super) fn read_cuckoo(
    reader: &mut Reader<'_>,
) -> Result<engine::value::sketches::Cuckoo, Fault> {
    Err(reader.fault(FaultKind::Module))
}
pub(super) const COUNT_MIN: u64 = 0x08c4_a4f9_360f_1000;
pub(in crate::rdb::values) fn write_count_min(
    _: &engine::value::sketches::CountMin,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}

pub(super) fn read_count_min(
    reader: &mut Reader<'_>,
) -> Result<engine::value::sketches::CountMin, Fault> {
    Err(reader.fault(FaultKind::Module))
}
pub(super) const TOP_K: u64 = 0x4e8a_4af9_360f_1000;
pub(in crate::rdb::values) fn write_top_k(
    _: &engine::value::sketches::TopK,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}

pub(super) fn read_top_k(reader: &mut Reader<'_>) -> Result<engine::value::sketches::TopK, Fault> {
    Err(reader.fault(FaultKind::Module))
}
pub(super) const T_DIGEST: u64 = 0x4c32_12f9_360f_1000;
pub(in crate::rdb::values) fn write_t_digest(
    _: &engine::value::sketches::TDigest,
    _: u64,
    _: &mut Writer<'_>,
) -> Option<u64> {
    None
}

pub(super) fn read_t_digest(
    reader: &mut Reader<'_>,
) -> Result<engine::value::sketches::TDigest, Fault> {
    Err(reader.fault(FaultKind::Module))
}
