//! CLUSTER SLOT-STATS.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::ordered::ColdSort;
use engine::resp::reply::ReplyWriter;

use super::read_range;
use crate::slots::{Slot, SlotSet};

/// The keys, microseconds, received bytes and sent bytes of a slot.
pub type Figures = [u64; FIGURES.len()];

const FIGURES: [&str; 4] = [
    "key-count",
    "cpu-usec",
    "network-bytes-in",
    "network-bytes-out",
];

/// The options after ORDERBY.
struct Order {
    /// Index in [`FIGURES`].
    figure: usize,
    limit: usize,
    ascends: bool,
}

impl Order {
    fn read(args: &Args<'_>, shown: &[usize]) -> Result<Order, CommandError> {
        const LIMIT: CommandError = CommandError::new(
            "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
        );
        let figure = shown.iter().find(|figure| args.is(3, FIGURES[**figure]));
        let figure = *figure.ok_or(CommandError::new(
            "ERR Unrecognized sort metric for ORDERBY.",
        ))?;
        let (mut limit, mut ascends, mut words) = (None, None, args.skip(4).iter());
        while let Some(word) = words.next() {
            let is_repeated = match &word.to_ascii_lowercase()[..] {
                word @ (b"asc" | b"desc") => ascends.replace(word == b"asc").is_some(),
                b"limit" => match integer(words.next().ok_or(CommandError::SYNTAX)?) {
                    Ok(count @ 1..=16384) => limit.replace(count as usize).is_some(),
                    _ => return Err(LIMIT),
                },
                _ => return Err(CommandError::SYNTAX),
            };
            if is_repeated {
                return Err(CommandError::new(
                    "ERR Multiple filters of the same type are disallowed.",
                ));
            }
        }
        Ok(Order {
            figure,
            limit: limit.unwrap_or(16),
            ascends: ascends.unwrap_or(false),
        })
    }
}

/// The parsed arguments.
pub struct SlotStats {
    /// Indexes in [`FIGURES`].
    shown: Vec<usize>,
    range: SlotSet,
    order: Option<Order>,
}

impl SlotStats {
    /// Parses the command for a server that counts the time or the bytes of slots.
    pub fn parse(
        args: &Args<'_>,
        counts_cpu: bool,
        counts_net: bool,
    ) -> Result<Self, CommandError> {
        let shown: Vec<usize> = (0..FIGURES.len())
            .filter(|figure| [true, counts_cpu, counts_net, counts_net][*figure])
            .collect();
        let (range, order) = match args.len() {
            5 if args.is(2, "slotsrange") => (read_range(args.at(3), args.at(4))?, None),
            _ if args.is(2, "orderby") => (SlotSet::all(), Some(Order::read(args, &shown)?)),
            _ => return Err(CommandError::subcommand_syntax("CLUSTER", args.at(1))),
        };
        Ok(SlotStats {
            shown,
            range,
            order,
        })
    }

    /// Adds up the figures that the cores have `counted`, and writes those of the `served` slots.
    pub fn reply(
        self,
        counted: impl Iterator<Item = (Slot, Figures)>,
        served: &SlotSet,
        reply: &mut ReplyWriter<'_>,
    ) {
        let SlotStats {
            shown,
            range,
            order,
        } = self;
        let mut sums = vec![[0; FIGURES.len()]; Slot::COUNT.into()];
        for (slot, figures) in counted {
            sums[slot.index()]
                .iter_mut()
                .zip(figures)
                .for_each(|(sum, figure)| *sum += figure);
        }
        let mut slots: Vec<usize> = served
            .iter()
            .filter(|slot| range.contains(*slot))
            .map(Slot::index)
            .collect();
        if let Some(Order {
            figure,
            limit,
            ascends,
        }) = order
        {
            slots.cold_sort_by_key(|slot| {
                if ascends {
                    sums[*slot][figure]
                } else {
                    !sums[*slot][figure]
                }
            });
            slots.truncate(limit);
        }
        reply.array(slots.len());
        for slot in slots {
            reply.array(2);
            reply.count(slot);
            reply.map(shown.len());
            for figure in &shown {
                reply.bulk(FIGURES[*figure].as_bytes());
                reply.count(sums[slot][*figure] as usize);
            }
        }
    }
}
