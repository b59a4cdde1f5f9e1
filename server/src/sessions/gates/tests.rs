//! Tests of the list of gates on a core without sockets.

use super::flags::gate_flags;
use super::{Candidate, GATES, GateSet, Stop};
use crate::core::ServerCore;
use crate::core::testing::{client, process};
use crate::pubsub::Kind;
use crate::sessions::pause::{Paused, Reason};
use crate::sessions::{Connection, Hold};
use config::Settings;
use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::order::prepared::Prepared;
use engine::order::{ShardId, Stamp};
use engine::time::{SteadyMillis, UnixMillis};
use std::sync::Arc;

fn core(settings: Settings) -> ServerCore {
    let mut core = ServerCore::new(ShardId(0), process(), Arc::new(settings));
    core.begin_tick(Stamp(1), UnixMillis(1), SteadyMillis(1));
    core
}

fn words(line: &str) -> OwnedArgs {
    line.split(' ').map(str::as_bytes).collect()
}

/// Result of a command at the gates: `ok`, `hold` or the code of its error.
fn passes(core: &mut ServerCore, client: &mut Connection, line: &str) -> String {
    let words = words(line);
    let args: Args<'_> = words.as_args();
    let command = table().resolve(&args).expect("the command exists");
    let prepared = Prepared::new(
        table().registered(command),
        &args,
        core.context.process.seed,
    );
    match core.pass_gates(client, &prepared, &args) {
        Ok(()) => "ok".to_owned(),
        Err(Stop::Error(error)) => error.code().to_owned(),
        Err(Stop::Hold(Hold::Pause | Hold::Load)) => "hold".to_owned(),
        Err(_) => "other".to_owned(),
    }
}

fn queue(core: &ServerCore, client: &mut Connection, line: &str) {
    let words = words(line);
    let args = words.as_args();
    let command = table().resolve(&args).expect("the command exists");
    let flags = gate_flags(&core.context, command, &args);
    let prepared = Prepared::new(
        table().registered(command),
        &args,
        core.context.process.seed,
    );
    let queue = client.transaction.queue_mut().expect("MULTI is open");
    queue.push(&prepared, flags, &args, &mut Default::default());
}

#[test]
fn no_gate_is_active_without_a_reason() {
    let mut core = core(Settings::default());
    let mut client = client(&core.context, 0);
    assert_eq!(passes(&mut core, &mut client, "set a b"), "ok");
    let none = GateSet::of(|_| false);
    assert_eq!((core.sessions.gates, client.gates), (none, none));
    assert_eq!(
        passes(&mut core, &mut client, "debug sleep 0"),
        "ERR",
        "a disabled command is refused nevertheless"
    );
}

#[test]
fn active_gates_are_in_the_order_of_the_list() {
    let all = GateSet::of(|_| true).into_iter();
    assert_eq!(all.count(), GATES.len());
    let places = [1, 4, 16];
    let mut at = 0;
    let some = GateSet::of(|_| {
        at += 1;
        places.contains(&(at - 1))
    });
    let expected = places.map(|place| std::ptr::from_ref(GATES[place]));
    let found: Vec<_> = some.into_iter().map(std::ptr::from_ref).collect();
    assert_eq!(found, expected);
}

#[test]
fn exec_stands_for_the_commands_of_its_transaction() {
    let mut core = core(Settings::default());
    let mut client = client(&core.context, 0);
    core.sessions.begin_pause(
        &mut core.context,
        Reason::Client,
        SteadyMillis(100),
        Paused::Writes,
    );
    core.sessions.forget_gates();
    assert_eq!(passes(&mut core, &mut client, "get a"), "ok");
    assert_eq!(passes(&mut core, &mut client, "set a b"), "hold");
    client.begin_queue();
    queue(&core, &mut client, "get a");
    assert_eq!(passes(&mut core, &mut client, "exec"), "ok");
    queue(&core, &mut client, "set a b");
    assert_eq!(passes(&mut core, &mut client, "exec"), "hold");
    assert_eq!(passes(&mut core, &mut client, "discard"), "ok");
    let (words, exec) = (words("exec"), table().top(b"exec").expect("EXEC exists"));
    let candidate = Candidate {
        core: &mut core,
        connection: &mut client,
        command: exec,
        args: &words.as_args(),
    };
    assert!(candidate.has_any(Flags::WRITE) && candidate.has_any(Flags::READONLY));
    assert!(candidate.have_all(Flags::empty()) && !candidate.have_all(Flags::STALE));
    let is_set = |_: &ServerCore, command, _: &Args<'_>| Some(command) == table().top(b"set");
    assert!(candidate.any(is_set));
}

#[test]
fn exec_during_a_load_needs_commands_that_use_no_data() {
    let mut core = core(Settings::default());
    let mut client = client(&core.context, 0);
    core.context.process.storage.loading.announce();
    core.sessions.forget_gates();
    client.begin_queue();
    queue(&core, &mut client, "time");
    assert_eq!(passes(&mut core, &mut client, "exec"), "ok");
    queue(&core, &mut client, "get a");
    assert_eq!(passes(&mut core, &mut client, "exec"), "hold");
}

#[test]
fn the_first_gate_decides_the_error() {
    let mut settings = Settings::default();
    settings.security.requirepass = Some("secret".into());
    let mut core = core(settings);
    let mut client = client(&core.context, 0);
    client.begin_queue();
    let reply = |core: &mut _, client: &mut _| passes(core, client, "psync ? -1");
    assert_eq!(reply(&mut core, &mut client), "ERR", "NO_MULTI comes first");
    client.end_queue();
    assert_eq!(reply(&mut core, &mut client), "NOAUTH");
    let user = core.context.users.users.default_user().clone();
    client.set_user(user, true);
    core.pubsub.subscribe(&mut client, Kind::Channel, b"news");
    assert_eq!(reply(&mut core, &mut client), "ERR", "only for subscribers");
    assert_eq!(passes(&mut core, &mut client, "ping"), "ok");
}

#[test]
fn the_quick_look_names_the_right_gates() {
    for (set, expected) in [
        (super::OF_USER, &super::permission::PERMISSION),
        (super::OF_CLUSTER, &super::CLUSTER),
        (super::OF_REPLICA, &super::READ_ONLY),
        (super::OF_CACHE, &super::memory::MEMORY),
    ] {
        let gates: Vec<_> = set.into_iter().collect();
        let [gate] = gates[..] else {
            panic!("it is one gate")
        };
        assert!(std::ptr::fn_addr_eq(gate.check, expected.check));
    }
}
