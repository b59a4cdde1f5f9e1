//! Back-pressure: writers are slowed to the speed at which values leave memory.

use crate::core::ServerCore;
use crate::sessions::Hold;
use crate::sessions::gates::flags::may_write;
use crate::sessions::gates::{Gate, Stop, When};
use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::command::value_use::needs_value;
use engine::resp::args::Args;

/// Holds commands that may need memory while it is above `maxmemory`, and the tier can make room.
pub(crate) const ROOM_IN_MEMORY: Gate = Gate {
    when: When::Server(|process, _| process.storage.tier.holds_writes()),
    check: |candidate| {
        if !candidate.is_queued()
            && candidate.any(may_take_memory)
            && let (Some(state), Some(tier)) = (
                &mut candidate.core.tier,
                &mut candidate.core.context.engine.shard().tier,
            )
        {
            state.has_waiting_writers = true;
            tier.counts.write_waits += 1;
            return Err(Stop::Hold(Hold::Memory));
        }
        Ok(())
    },
};

/// A write that only removes elements takes memory, too, if its value is cold.
fn may_take_memory(core: &ServerCore, command: CommandId, args: &Args<'_>) -> bool {
    let row = table().row(command);
    let may_fetch = matches!(row.run, Run::Script)
        || row.flags.contains(Flags::WRITE)
            && row.keys.iter().any(|spec| needs_value(row, spec, args));
    row.flags.contains(Flags::DENYOOM) || may_fetch && may_write(&core.context, command, args)
}
