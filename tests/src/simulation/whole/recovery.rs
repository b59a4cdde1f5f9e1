//! Starts a second server from the files of a run, and checks its data against the history.

use config::Settings;
use engine::resp::elements::{array_elements, bulk, integer};
use persistence::disk::MemoryDisk;
use runtime::event_loop::CoreId;

use super::SELECT_CONTENDED;
use super::link::Link;
use crate::simulated_server::{Setup, SimulatedServer};
use crate::simulation::command::KEYS;
use crate::simulation::history::{History, Moment};
use crate::simulation::{Failure, linear};

/// Files that have to hold the data of one moment.
pub(super) struct Files {
    pub disk: MemoryDisk,
    pub is_aof: bool,
    /// The earliest and the latest time that this moment can have.
    pub between: (Moment, Moment),
}

impl Files {
    /// The files that a kill at the time `now` would leave.
    pub(super) fn after_kill(disk: &MemoryDisk, now: Moment) -> Files {
        Files {
            disk: disk.after_kill(),
            is_aof: true,
            between: (now, now),
        }
    }

    /// Checks that the files have the effects of all operations that were answered before their
    /// moment, and of each later one all or none.
    pub(super) fn check(self, mut history: History, names: &[String]) -> Result<(), Failure> {
        let mut settings = Settings::default();
        settings.append_only.appendonly = self.is_aof;
        let server = SimulatedServer::start(Setup {
            disk: self.disk,
            ..Setup::new(2, settings)
        });
        let mut link = Link::new(server.connect(CoreId(0)));
        history.values = read_values(&server, &mut link, names);
        if history.function.is_some() {
            history.function = read_function(&server, &mut link);
        }
        // The order ends at the moment of the files, when some of its messages are still on their way.
        history.inboxes.clear();
        let (earliest, latest) = self.between;
        for events in &mut history.clients {
            events.retain(|event| event.asked <= latest);
            for event in events.iter_mut().filter(|it| it.answered > earliest) {
                (event.answered, event.reply) = (Moment::MAX, None);
                event.arrived = None;
            }
            // Sent after the last reply that counts, these change no reply and no file. They only multiply the states to search.
            events.retain(|event| {
                event.asked <= earliest
                    || !(event.operation.is_plain_read() || event.operation.is_pubsub())
            });
        }
        for eviction in history.evictions.iter_mut().flatten() {
            eviction.happened = Moment::MAX;
        }
        let kind = if self.is_aof { "AOF" } else { "snapshot" };
        let explain = |why| Failure::WrongLog(format!("the {kind} of step {earliest}: {why}"));
        linear::search(&history).map(drop).map_err(explain)
    }
}

/// The values of the contenders' keys.
pub(super) fn read_values(
    server: &SimulatedServer,
    link: &mut Link,
    names: &[String],
) -> [Option<i64>; KEYS] {
    link.ask_on(server, SELECT_CONTENDED);
    let reply = link.ask_on(server, &format!("MGET {}", names.join(" ")));
    let values = array_elements(reply.as_bytes());
    let number = |digits| {
        String::from_utf8_lossy(digits)
            .parse()
            .expect("values are numbers")
    };
    std::array::from_fn(|key| bulk(values[key]).map(number))
}

/// The version of the contenders' function, if it is loaded.
pub(super) fn read_function(server: &SimulatedServer, link: &mut Link) -> Option<i64> {
    link.send("FCALL version 0");
    integer(server.run_until(|| link.try_reply()).as_bytes())
}
