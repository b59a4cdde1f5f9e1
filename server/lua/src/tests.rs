//! Whole scripts with a host that has no data, and a clock that jumps.

use std::cell::Cell;
use std::time::Duration;

use engine::command::args::OwnedArgs;
use engine::command::table::install;
use engine::resp::reply::Protocol;

use super::*;

/// Leaves GET to the test, and refuses all other commands.
#[derive(Default)]
struct TestHost {
    calls: usize,
    repeats_error: bool,
}

impl Host for TestHost {
    fn call(&mut self, call: &Call, reply: &mut Vec<u8>) -> Answer {
        self.calls += 1;
        if call.words.as_args().is(0, "get") {
            return Answer::Later(install(&data_commands::rows()).top(b"get").unwrap());
        }
        reply.extend_from_slice(b"-NO never\r\n");
        Answer::Now
    }

    fn may_run(&self, call: &Call) -> Result<bool, &'static str> {
        Ok(call.words.as_args().is(0, "get"))
    }

    fn end_with_last_error(&mut self) {
        self.repeats_error = true;
    }
}

const HOUR: Duration = Duration::from_secs(3600);

/// Advances by an hour at each reading.
fn now() -> Duration {
    thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) });
    NOW.replace(NOW.get() + HOUR)
}

fn environment() -> Environment {
    Environment {
        redis_version: "1.2.3",
        has_deprecated_api: true,
        now,
        cpu_time: || HOUR,
        random: Default::default(),
    }
}

fn begin(text: &str, host: &mut TestHost) -> Turn {
    let mut machine = Machine::new(0, environment()).unwrap();
    let (sha, script) = (Sha::of(text.as_bytes()), Script::new(text.as_bytes()));
    let words: OwnedArgs = [&b"key"[..]].into_iter().collect();
    let invocation = Invocation {
        json: Default::default(),
        code: machine.compile(sha, &script.unwrap()).unwrap(),
        entry: Entry::Script(sha),
        words: words.as_args(),
        keys: 1,
        protocol: Protocol::Resp2,
        now: now(),
        time_slice: Some(HOUR),
    };
    Running::begin(Box::new(machine), invocation, host)
}

fn reply(turn: Turn) -> String {
    let Turn::Ended(mut machine) = turn else {
        panic!("the script has paused")
    };
    String::from_utf8(machine.take_reply(Vec::new())).unwrap()
}

#[test]
fn facts_come_from_the_environment_and_the_host() {
    let text = "return {redis.REDIS_VERSION, os.clock(), redis.acl_check_cmd('get')}";
    let turn = begin(text, &mut TestHost::default());
    assert_eq!(reply(turn), "*3\r\n$5\r\n1.2.3\r\n:3600\r\n:1\r\n");
}

#[test]
fn a_refusal_of_the_host_ends_the_script() {
    let mut host = TestHost::default();
    let turn = begin("redis.call('set') redis.call('set')", &mut host);
    assert!(reply(turn).starts_with("-NO never"));
    assert_eq!((host.calls, host.repeats_error), (1, true));
}

#[test]
fn a_script_waits_for_a_reply_and_continues_with_the_next_host() {
    let (mut first, mut second) = (TestHost::default(), TestHost::default());
    let text = "redis.setresp(3) return redis.call('get', KEYS[1]), redis.pcall('set')";
    let Turn::Paused(mut running, Pause::Command(_)) = begin(text, &mut first) else {
        panic!("the script does not wait")
    };
    let call = running.take_call();
    assert_eq!(call.words.as_args().at(1), b"key");
    assert_eq!(call.protocol, Protocol::Resp3);
    assert_eq!(reply(running.go_on(b":7\r\n", &mut second)), ":7\r\n");
    assert_eq!((first.calls, second.calls), (1, 1));
}

#[test]
fn a_long_script_pauses_and_calls_nothing_once_it_is_terminated() {
    let mut host = TestHost::default();
    let text = "pcall(function() for i = 1, 1e6 do end end) redis.call('set')";
    let Turn::Paused(running, Pause::Long) = begin(text, &mut host) else {
        panic!("the script does not pause")
    };
    let reply = running.end("ERR enough", &mut host).take_reply(Vec::new());
    assert!(reply.starts_with(b"-ERR enough"));
    assert_eq!(host.calls, 0);
}

#[test]
fn a_library_times_out_by_the_given_clock() {
    let library = Library::read(
        b"#!lua name=a\nfor i = 1, 1e6 do end",
        environment(),
        NEW_LIBRARY_TIMEOUT,
    );
    assert!(
        library
            .unwrap_err()
            .line()
            .contains("FUNCTION LOAD timeout")
    );
}

#[test]
fn a_machine_follows_each_change_of_a_function_that_it_has_called() {
    let environment = || Environment {
        now: || HOUR,
        ..environment()
    };
    let (libraries, mut machine) = (
        Libraries::default(),
        Machine::new(0, environment()).unwrap(),
    );
    for (declared, flags) in [
        ("", ScriptFlags::empty()),
        ("'no-writes'", ScriptFlags::NO_WRITES),
    ] {
        let function = format!("function_name='f', callback=function() end, flags={{{declared}}}");
        let source = format!("#!lua name=a\nredis.register_function{{{function}}}");
        let library = Library::read(source.as_bytes(), environment(), NEW_LIBRARY_TIMEOUT).unwrap();
        libraries.add(library, true).unwrap();
        for name in [b"f", b"F"] {
            assert_eq!(machine.function(&libraries, name).unwrap().1, flags);
        }
    }
    libraries.flush();
    assert!(machine.function(&libraries, b"f").is_err());
}

#[test]
fn only_writes_to_objects_of_the_library_make_it_stateful() {
    for (code, is_stateful) in [
        (
            "local own, m = {t}, n table.insert(own, t[1]) pcall(function() m = m + 1 end) keys[1] = cjson.encode(t)",
            false,
        ),
        ("error(t)", false),
        ("collectgarbage() n = 1", true),
        ("collectgarbage() table.sort(t)", true),
    ] {
        let environment = || Environment {
            now: || HOUR,
            ..environment()
        };
        let source = format!(
            "#!lua name=a\nlocal n, t = 0, {{2}} t[2] = 1 redis.register_function('f', function(keys) {code} return 1 end)"
        );
        let library = Library::read(source.as_bytes(), environment(), NEW_LIBRARY_TIMEOUT).unwrap();
        let libraries = Libraries::default();
        libraries.add(library, false).unwrap();
        let mut machine = Box::new(Machine::new(0, environment()).unwrap());
        let words = OwnedArgs::new();
        let invocation = Invocation {
            json: Default::default(),
            code: machine.function(&libraries, b"f").unwrap().0,
            entry: Entry::Function(b"f"),
            words: words.as_args(),
            keys: 0,
            protocol: Protocol::Resp2,
            now: HOUR,
            time_slice: None,
        };
        let Turn::Ended(mut machine) =
            Running::begin(machine, invocation, &mut TestHost::default())
        else {
            panic!("the function has paused")
        };
        let expected: &[u8] = if code.starts_with("error") {
            b"-ERR unknown error"
        } else {
            b":1\r\n"
        };
        assert!(
            machine.take_reply(Vec::new()).starts_with(expected),
            "{code}"
        );
        assert_eq!(machine.is_call_stateful(), is_stateful, "{code}");
    }
}

/// The reply of a script that may pause.
fn final_reply(text: &str) -> String {
    let mut host = TestHost::default();
    let mut turn = begin(text, &mut host);
    while let Turn::Paused(running, _) = turn {
        turn = running.go_on(b"", &mut host);
    }
    reply(turn)
}

/// A space behind a number, and a width in a format, lead to the C library.
#[test]
fn shortcuts_convert_numbers_as_the_c_library_does() {
    let text = r"
        local function check(text)
            local number, expected = tonumber(text), tonumber(text .. ' ')
            assert(number == expected, text)
            if not number then return end
            assert(1 / number == 1 / expected and text + 0 == expected, text)
            assert(tostring(number) == ('%.14g'):format(number) and number .. '' == tostring(number), text)
            assert(('%d|%s'):format(number, text) == ('%1d|%1s'):format(number, text), text)
        end
        for text in ('0 -0 -0.0 . - -. 1. .5 1.5.2 1e3 0x10 007 +1 1- 99999999999999 100000000000000 9223372036854775807'
            .. ' -9223372036854775808 9007199254740993 0.1 0.000000000000001 999999999999999.5'):gmatch('%S+') do check(text) end
        math.randomseed(1)
        for _ = 1, 5000 do
            local text = math.random(2) == 1 and '-' or ''
            local point = math.random(30)
            for place = 1, math.random(18) do
                text = text .. (place == point and '.' or '') .. string.char(47 + math.random(10))
            end
            check(text)
        end
        return ('%s'):format('a\0b')";
    assert_eq!(final_reply(text), "$1\r\na\r\n");
}

#[test]
fn shortcuts_for_tables_respect_metamethods_and_odd_keys() {
    let text = "
        local writes = {}
        local far = setmetatable({near = 'far'}, {__index = function(_, key) return 'no ' .. key end})
        local all = setmetatable({1, nil, 3, own = false}, {__index = far, __newindex = function(_, key) writes[#writes + 1] = key end})
        all[1], all.own = 'one', all.own == false and 'own'
        all[2] = 'hole'
        all.new = 'new'
        all[3] = nil
        all[3] = 'again'
        local plain = {1, nil, 3}
        plain[2], plain[1.5], plain[0], plain[2^32 + 1] = 2, 'half', 'zero', 'large'
        assert(plain[0/0] == nil and not pcall(function() plain[0/0] = 1 end))
        return table.concat({all[1], all[2], all[3], all.own, all.near, all.new, table.concat(writes), table.concat(plain),
            plain[1.5], plain[0], plain[2^32 + 1]}, ',')";
    let expected = "one,no 2,no 3,own,far,no new,2new3,123,half,zero,large";
    assert_eq!(final_reply(text).lines().nth(1), Some(expected));
}
