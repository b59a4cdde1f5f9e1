//! Sets in the RDB format.
//!
//! ```text
//! SetIntset      intset
//! SetListpack    listpack
//! Set            members | member | ..
//! ```
//!
//! Versions before 11 have no `SetListpack`: such a set is written as `Set`.

use super::{Fault, FaultKind, Maker, Reader, ValueType, Version, Writer, is_portable, listpack};
use engine::value::collection::Collection;
use engine::value::set::Set;

pub(super) fn layout(set: &Set, version: Version) -> ValueType {
    if set.is_intset() {
        ValueType::SetIntset
    } else if is_portable(set.listpack()) && version >= ValueType::SetListpack.since() {
        ValueType::SetListpack
    } else {
        ValueType::Set
    }
}

pub(super) fn write(set: &Set, writer: &mut Writer<'_>) {
    match (
        layout(set, writer.version()),
        set.to_intset(),
        set.listpack(),
    ) {
        (ValueType::SetIntset, Some(intset), _) => writer.string(&intset),
        (ValueType::SetListpack, _, Some(pack)) => writer.listpack(pack),
        _ => {
            writer.number(set.len() as u64);
            set.iter().for_each(|member| writer.element(member));
        }
    }
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<Set, Fault> {
    match layout {
        ValueType::SetIntset => {
            let fault = reader.fault(FaultKind::Intset);
            Set::from_intset(&reader.string()?, maker.limits).ok_or(fault)
        }
        ValueType::SetListpack => {
            let fault = reader.fault(FaultKind::Duplicate);
            let pack = listpack(reader)?;
            Set::from_listpack(pack, maker.limits, maker.seed).ok_or(fault)
        }
        _ => read_members(reader, maker),
    }
}

fn read_members(reader: &mut Reader<'_>, maker: &Maker<'_>) -> Result<Set, Fault> {
    let duplicate = reader.fault(FaultKind::Duplicate);
    let count = reader.count(1)?;
    let (mut set, mut fault) = (Set::default(), None);
    let members =
        (0..count).map_while(|_| reader.string().map_err(|error| fault = Some(error)).ok());
    if set.add_all(members, count, maker.limits, maker.seed) < count {
        return Err(fault.unwrap_or(duplicate));
    }
    Ok(set)
}

#[cfg(test)]
mod tests {
    use super::*;
    use data::limits::Limits;
    use engine::random::Random;
    use engine::table::HashSeed;
    use engine::time::UnixMillis;

    fn reloaded(set: &Set) -> (Set, Vec<u8>) {
        let mut bytes = Vec::new();
        write(set, &mut Writer::new(&mut bytes, Version::V11, false));
        let maker = Maker {
            limits: &Limits::default(),
            seed: HashSeed(1),
            now: UnixMillis(0),
            shapes: None,
        };
        let loaded = read(layout(set, Version::V11), &mut Reader::new(&bytes), &maker);
        (loaded.expect("it was just written"), bytes)
    }

    #[test]
    fn sets_of_integers_come_back_in_their_size() {
        let mut random = Random::new(1);
        for (len, shift, texts) in [
            (1, 0, &[][..]),
            (300, 50, &[]),
            (512, 38, &[]),
            (512, 0, &[]),
            (5000, 38, &[]),
            (5000, 0, &["007", "-0", "9223372036854775808"]),
        ] {
            let numbers = (0..len).map(|_| (random.next_u64() as i64 >> shift).to_string());
            let members = Vec::from_iter(numbers.chain(texts.iter().map(ToString::to_string)));
            let mut set = Set::default();
            for member in &members {
                set.add(member.as_bytes(), &Limits::default(), HashSeed(1));
            }
            let (loaded, bytes) = reloaded(&set);
            assert_eq!(
                (loaded.encoding(), loaded.len()),
                (set.encoding(), set.len())
            );
            assert!(
                members
                    .iter()
                    .all(|member| loaded.contains(member.as_bytes()))
            );
            assert!(loaded.allocated().abs_diff(set.allocated()) < set.allocated() / 10 + 1);
            assert_eq!(reloaded(&loaded).1.len(), bytes.len());
        }
    }

    #[test]
    fn an_intset_keeps_the_width_of_a_removed_member() {
        let mut set = Set::default();
        set.add_all(["5", "70000"], 2, &Limits::default(), HashSeed(1));
        set.remove(b"70000");
        let (loaded, bytes) = reloaded(&set);
        assert_eq!(bytes, [12, 4, 0, 0, 0, 1, 0, 0, 0, 5, 0, 0, 0]);
        assert_eq!(reloaded(&loaded).1, bytes);
    }
}
