//! The tokens by which a stream recognizes repeated messages, in the RDB format.
//!
//! ```text
//! producers   seconds | most tokens of each | count | producer .. | tokens ever added | repetitions
//! producer    name | count | token | id of its entry | token | ..          from the oldest on
//! ```

use super::stream::{id, write_id};
use super::{Fault, FaultKind, Reader, Writer};
use engine::value::stream::producers::{Producers, Retention, Totals};

pub(super) fn write(producers: &Producers, writer: &mut Writer<'_>) {
    writer.number(producers.retention.seconds.into());
    writer.number(producers.retention.ids.into());
    writer.number(producers.iter().len() as u64);
    for (name, records) in producers.iter() {
        writer.string(name);
        writer.number(records.len() as u64);
        for (token, id) in records {
            writer.string(token);
            write_id(*id, writer);
        }
    }
    writer.number(producers.totals.added);
    writer.number(producers.totals.duplicates);
}

pub(super) fn read(reader: &mut Reader<'_>) -> Result<Producers, Fault> {
    let fault = reader.fault(FaultKind::Stream);
    let mut limit = |most: u32| {
        let number = u32::try_from(reader.number()?).ok();
        number
            .filter(|number| (1..=most).contains(number))
            .ok_or(fault)
    };
    let retention = Retention {
        seconds: limit(Retention::MAX.seconds)?,
        ids: limit(Retention::MAX.ids)?,
    };
    let mut producers = Producers::new(retention, Totals::default());
    for _ in 0..reader.count(2)? {
        let name = reader.string()?;
        for _ in 0..reader.count(3)? {
            producers.push(&name, &reader.string()?, id(reader)?, &mut drop);
        }
    }
    producers.totals = Totals {
        added: reader.number()?,
        duplicates: reader.number()?,
    };
    Ok(producers)
}
