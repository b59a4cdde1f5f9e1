//! Tests of the load of a configuration from files and flags.

use super::*;
use crate::command_line::{self, Request};
use crate::{example, query, rewrite};
use std::ffi::OsString;
use std::io::Write;

fn run(arguments: &[&str], stdin: &str) -> Result<Loaded, String> {
    let Request::Run(sources) = command_line::parse(arguments.iter().map(OsString::from)) else {
        panic!("the arguments do not start a server")
    };
    load(&sources, &mut stdin.as_bytes()).map_err(|fault| fault.to_string())
}

fn value(loaded: &Loaded, name: &str) -> String {
    let found = query::get(&loaded.settings, &[name.as_bytes()]);
    String::from_utf8(found[0].1.clone()).expect("UTF-8")
}

fn read(text: &str, name: &str) -> String {
    value(
        &run(&["-"], text).expect("the configuration is valid"),
        name,
    )
}

struct TestDir(PathBuf);

impl TestDir {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("darter-load-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).expect("the file can be written");
        Self(path.canonicalize().expect("the directory exists"))
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        std::fs::File::create(&path)
            .and_then(|mut file| file.write_all(text.as_bytes()))
            .expect("the file can be written");
        path.to_str().expect("UTF-8").to_owned()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[test]
fn without_sources_the_defaults_apply() {
    let loaded = run(&[], "").expect("the defaults are valid");
    assert_eq!(loaded.settings, Settings::default());
    assert_eq!((loaded.source, loaded.notes.len()), (Source::Nowhere, 0));
}

#[test]
fn later_sources_win() {
    let dir = TestDir::new("order");
    let file = dir.file("a.conf", "port 1\ntimeout 1\nDATABASES 3\n");
    let fault = run(&[&file, "-", "--port", "3"], "").expect_err("a dash in the middle is refused");
    assert!(fault.contains(">>> '\"-\"'\nBad directive"), "{fault}");
    let loaded =
        run(&[&file, "--port", "3", "-"], "port 2\ntimeout 2").expect("the configuration is valid");
    assert_eq!(
        (
            loaded.settings.network.port,
            loaded.settings.network.timeout
        ),
        (3, 2)
    );
    assert_eq!(loaded.settings.general.databases, 3);
    assert_eq!(loaded.source, Source::Redis(file.into()));
}

fn with_defaults(dir: &TestDir, defaults: &str, file: &str) -> Sources {
    Sources {
        defaults: Some(dir.file("defaults", defaults).into()),
        file: Some(dir.file("file", file).into()),
        ..Sources::default()
    }
}

#[test]
fn a_file_of_defaults_is_read_first_and_only_by_servers() {
    let dir = TestDir::new("defaults");
    let mut sources = with_defaults(&dir, "port 1\nhz 1\nsave 1 1", "hz 2\nsave 2 2");
    let loaded = load(&sources, &mut std::io::empty()).expect("the files are valid");
    let values = ["port", "hz", "save"].map(|name| value(&loaded, name));
    assert_eq!(values, ["1", "2", "2 2"]);
    sources.is_sentinel = true;
    let loaded = load(&sources, &mut std::io::empty()).expect("the file is valid");
    assert_eq!(value(&loaded, "port"), "26379");
}

#[test]
fn wrong_or_missing_defaults_end_the_start() {
    let dir = TestDir::new("wrong-defaults");
    let missing = Sources {
        defaults: Some(dir.0.join("missing")),
        ..Sources::default()
    };
    let fault = |sources| {
        load(&sources, &mut std::io::empty())
            .expect_err("the defaults are refused")
            .to_string()
    };
    assert!(fault(missing).contains("/missing"));
    assert!(fault(with_defaults(&dir, "prot 1", "")).contains("Bad directive"));
    assert!(fault(with_defaults(&dir, "user a on", "")).contains(NO_DEFAULT_USERS));
}

#[test]
fn a_return_to_built_in_values_survives_a_rewrite() {
    let dir = TestDir::new("rewritten-defaults");
    let defaults = "protected-mode no\nbind 127.0.0.1\nmasterauth a\nreplicaof a 1\nsentinels a b:1\nmaxmemory 5%\nhz 3";
    for file in ["timeout 1\n", "timeout = 1\n"] {
        let sources = with_defaults(&dir, defaults, file);
        let loaded = load(&sources, &mut std::io::empty()).expect("the files are valid");
        let changes = ["protected-mode", "yes", "bind", "* -::*", "maxmemory", "0"];
        let mut settings = example::changed(&loaded.settings, &changes);
        settings.replication = Default::default();
        rewrite::rewrite(&settings, &loaded.source, &Default::default())
            .expect("the file can be written");
        let again = load(&sources, &mut std::io::empty()).expect("a rewritten file is valid");
        assert_eq!(again.settings, settings);
        let text = std::fs::read_to_string(dir.0.join("file")).expect("the file exists");
        assert!(!text.contains("hz"), "{text}");
    }
}

#[test]
fn wrong_flags_are_reported_as_in_redis() {
    for (arguments, line, why) in [
        (&["--port"][..], "'port'", "wrong number of arguments"),
        (
            &["--port", "6380", "--loglevel"],
            "'loglevel'",
            "wrong number of arguments",
        ),
        (
            &["--port", "6379", "6380"],
            "'port \"6379\" \"6380\"'",
            "wrong number of arguments",
        ),
        (
            &["--port", "--loglevel", "verbose"],
            "'port \"--loglevel\" \"verbose\"'",
            "wrong number of arguments",
        ),
        (
            &["--port", "--bla", "--loglevel", "verbose"],
            "'port \"--bla\"'",
            "argument couldn't be parsed into an integer",
        ),
        (
            &["--logfile", "--my--log", "--loglevel", "--bla"],
            "'loglevel \"--bla\"'",
            "argument(s) must be one of the following",
        ),
        (
            &["--shutdown-on-sigint"],
            "'shutdown-on-sigint'",
            "argument(s) must be one of the following",
        ),
        (
            &["--shutdown-on-sigint", "now force", "--shutdown-on-sigterm"],
            "'shutdown-on-sigterm'",
            "must be one of",
        ),
        (
            &["--replicaof", "127.0.0.1", "abc"],
            "'replicaof \"127.0.0.1\" \"abc\"'",
            "Invalid master port",
        ),
        (
            &["--replicaof", "--127.0.0.1", "--abc"],
            "'replicaof \"--127.0.0.1\"'",
            "wrong number of arguments",
        ),
        (
            &["--prot", "1"],
            "'prot \"1\"'",
            "Bad directive or wrong number of arguments: 'prot', did you mean 'port'?",
        ),
        (&["--prot=1"], "'prot \"1\"'", "did you mean 'port'?"),
        (
            &["--rename-command", "a"],
            "'rename-command \"a\"'",
            "Bad directive or wrong number of arguments",
        ),
        (&["--user", "it's \"open"], "it's", ""),
    ] {
        let Err(block) = run(arguments, "") else {
            assert!(why.is_empty(), "{arguments:?} were accepted");
            continue;
        };
        assert!(
            block.starts_with("\n*** FATAL CONFIG FILE ERROR (Darter "),
            "{block}"
        );
        let (before, after) = (block.find(line), block.rfind(why));
        assert!(before.is_some() && before < after, "{arguments:?}: {block}");
    }
}

#[test]
fn unusual_but_valid_flags_are_accepted() {
    let loaded = run(
        &[
            "--shutdown-on-sigint",
            "nosave",
            "force",
            "now",
            "--shutdown-on-sigterm",
            "nosave force",
        ],
        "",
    )
    .expect("the configuration is valid");
    assert_eq!(value(&loaded, "shutdown-on-sigint"), "nosave now force");
    assert_eq!(value(&loaded, "shutdown-on-sigterm"), "nosave force");
    let loaded = run(
        &[
            "--proc-title-template",
            "--my--title",
            "--loglevel",
            "verbose",
        ],
        "",
    )
    .expect("the configuration is valid");
    assert_eq!(
        (
            value(&loaded, "proc-title-template"),
            value(&loaded, "loglevel")
        ),
        ("--my--title".into(), "verbose".into())
    );
    let dir = TestDir::new("odd");
    let file = dir.file("a.conf", "");
    let loaded = run(&[&file, "loglevel", "verbose", "--maxmemory '700mb'"], "")
        .expect("the configuration is valid");
    assert_eq!(
        (value(&loaded, "loglevel"), value(&loaded, "maxmemory")),
        ("verbose".into(), "734003200".into())
    );
    let loaded = run(
        &[
            "--bind",
            "127.0.0.1",
            "::1",
            "--client-output-buffer-limit",
            "normal",
            "1",
            "0",
            "0",
        ],
        "",
    )
    .expect("the configuration is valid");
    assert_eq!(value(&loaded, "bind"), "127.0.0.1 ::1");
    assert!(value(&loaded, "client-output-buffer-limit").starts_with("normal 1 0 0 slave"));
}

#[test]
fn save_lines_are_combined() {
    assert_eq!(read("", "save"), "3600 1 300 100 60 10000");
    assert_eq!(read("save 900 1", "save"), "900 1");
    assert_eq!(read("save 900 1\nsave 300 10", "save"), "900 1 300 10");
    assert_eq!(read("save 900 1\nsave \"\"", "save"), "");
    assert_eq!(read("save \"\"\nsave 100 100", "save"), "100 100");
    assert_eq!(
        value(
            &run(&["-", "--save", "900", "1", "300", "10"], "")
                .expect("the configuration is valid"),
            "save"
        ),
        "900 1 300 10"
    );
    assert_eq!(
        value(
            &run(&["-", "--save", "900 1 300 10"], "").expect("the configuration is valid"),
            "save"
        ),
        "900 1 300 10"
    );
    assert_eq!(
        value(
            &run(&["--save", "5 6", "-"], "save 900 1").expect("the configuration is valid"),
            "save"
        ),
        "900 1 5 6"
    );
    assert!(
        run(&["-"], "save 900\nsave 1")
            .expect_err("a save point lacks its changes")
            .contains("Invalid save parameters")
    );
}

#[test]
fn the_lines_of_a_list_add_up() {
    for (name, first, second, both) in [
        ("maxmemory-protect", "db:1", "prefix:a", "db:1 prefix:a"),
        ("priority-subnets", "unix", "::1", "unix ::1"),
        ("cluster-seeds", "a:1", "b:1 a:1", "a:1 b:1"),
        ("http-hosts", "a", "b", "a b"),
        ("http-bind", "a", "b", "a b"),
        ("sentinels", "g a:1", "g b:1", "g a:1 b:1"),
    ] {
        let first_line = format!("{name} {first}\n");
        assert_eq!(read(&format!("{first_line}{name} {second}"), name), both);
        let cleared = format!("{first_line}{name} ''\n{name} {second}");
        assert_eq!(read(&cleared, name), second);
        let loaded = run(&["-", &format!("--{name}"), second], &first_line);
        let is_replaced = REPLACED_BY_FLAGS.contains(&name);
        let expected = if is_replaced { second } else { both };
        assert_eq!(value(&loaded.expect("it is valid"), name), expected);
    }
    assert!(run(&["-"], "sentinels g a:1\nsentinels h b:1").is_err());
}

#[test]
fn a_rewritten_list_replaces_that_of_an_included_file() {
    let dir = TestDir::new("included-list");
    let included = dir.file("included", "maxmemory-protect db:1");
    for text in [
        format!("include {included}\nmaxmemory-protect db:2"),
        format!("include = '{included}'\nmaxmemory-protect = 'db:2'"),
    ] {
        let file = dir.file("file", &text);
        let start = || run(&[&file], "").expect("the files are valid");
        assert_eq!(value(&start(), "maxmemory-protect"), "db:1 db:2");
        for list in ["db:2 db:3", ""] {
            let loaded = start();
            let settings = example::changed(&loaded.settings, &["maxmemory-protect", list]);
            rewrite::rewrite(&settings, &loaded.source, &Default::default())
                .expect("the file can be written");
            assert_eq!(value(&start(), "maxmemory-protect"), list);
        }
    }
}

#[test]
fn settings_that_lock_clients_out_or_expose_them_are_refused() {
    for (text, why) in [
        (
            "maxclients 9\nmaxclients-reserved 10\npriority-subnets unix",
            "above maxclients",
        ),
        ("plain-tls-port 1", "tls-replication yes"),
        (
            "plain-tls-port 1\ntls-replication yes\ncluster-enabled yes",
            "tls-cluster yes",
        ),
    ] {
        assert!(run(&["-"], text).expect_err(text).contains(why));
    }
}

#[test]
fn files_of_both_kinds_include_others() {
    let dir = TestDir::new("include");
    dir.file("one.conf", "timeout 1\nhz 20");
    dir.file("two.conf", "timeout 2");
    let toml = dir.file(
        "all.toml",
        &format!(
            "include = [\"{}/*.conf\"]\n[network]\nport = 7\n",
            dir.0.display()
        ),
    );
    let loaded = run(&[&toml], "").expect("the configuration is valid");
    assert_eq!(
        (
            loaded.settings.network.timeout,
            loaded.settings.advanced.hz,
            loaded.settings.network.port
        ),
        (2, 20, 7)
    );
    assert_eq!(loaded.source, Source::Toml(toml.into()));
    let main = dir.file(
        "main.conf",
        &format!(
            "dir {}\ninclude one.conf\ninclude none*.conf\n",
            dir.0.display()
        ),
    );
    assert_eq!(
        run(&[&main], "")
            .expect("the configuration is valid")
            .settings
            .advanced
            .hz,
        20
    );
    let lost = dir.file("lost.conf", "include /no/such.conf");
    assert!(
        run(&[&lost], "")
            .expect_err("the included file does not exist")
            .contains("can't open config file '/no/such.conf': No such file")
    );
    let circle = dir.file(
        "circle.conf",
        &format!("include {}/circle.conf", dir.0.display()),
    );
    assert!(
        run(&[&circle], "")
            .expect_err("a file includes itself")
            .contains("too deeply")
    );
}

#[test]
fn errors_name_the_file_and_the_line() {
    let dir = TestDir::new("line");
    let redis = dir.file("a.conf", "# x\nport 1\nappendonly maybe\n");
    let block = run(&[&redis], "").expect_err("a value is wrong");
    assert!(
        block.contains("Reading the configuration file, at line 3\n"),
        "{block}"
    );
    assert!(
        block.contains("a.conf'")
            && block.ends_with(">>> 'appendonly maybe'\nargument must be 'yes' or 'no'"),
        "{block}"
    );
    let toml = dir.file("a.toml", "[network]\n\nport = \"x\"\n");
    let block = run(&[&toml], "").expect_err("a value is wrong");
    assert!(
        block.contains("at line 3\n") && block.contains(">>> 'port = \"x\"'\nargument couldn't"),
        "{block}"
    );
    let block = run(&[dir.0.join("none").to_str().expect("UTF-8")], "")
        .expect_err("the file does not exist");
    assert!(
        block.starts_with("Fatal error, can't open config file '"),
        "{block}"
    );
}

#[test]
fn directives_that_are_no_parameters_are_returned() {
    let text = "rename-command FLUSHALL \"\"\nuser alice on >x\nlua-replicate-commands yes";
    let deferred = run(&["-"], text)
        .expect("the configuration is valid")
        .deferred;
    assert_eq!(
        deferred.renamed_commands[0].word_slices(),
        [&b"FLUSHALL"[..], b""]
    );
    assert_eq!(deferred.users[0].words.len(), 3);
    assert!(
        deferred.users[0]
            .refused("no")
            .to_string()
            .contains("at line 2\n>>> 'user alice on >x'\nno")
    );
}

#[test]
fn unsupported_features_prevent_the_start() {
    for (line, why) in [
        (
            "sentinel monitor a 127.0.0.1 6379 2",
            "start it with --sentinel",
        ),
        ("loadmodule /m.so a b", "can't load modules"),
        ("loadmodule /rejson/redisgraph.so", "can't load modules"),
        ("loadmodule redisbloom.so ERROR_RATE 0.1", "no arguments"),
        ("m.level 3", "can't load modules"),
        ("rdma-port 6380", "only '0' is accepted"),
    ] {
        let fault = run(&["-"], line).expect_err(line);
        assert!(fault.contains(&format!(">>> '{line}'")), "{fault}");
        assert!(fault.contains(why), "{fault}");
    }
    let off = "tls-port 0\ntls-replication no\ncluster-enabled no\nrdma-port 0";
    assert_eq!(
        run(&["-"], off)
            .expect("the values equal the defaults")
            .settings,
        Settings::default()
    );
}

#[test]
fn a_sentinel_has_its_own_lines_and_defaults() {
    let text = "sentinel monitor a 127.0.0.1 6379 2\nsentinel myid x\ntimeout 3";
    let loaded = run(&["-", "--sentinel"], text).expect("the configuration is valid");
    let network = &loaded.settings.network;
    assert_eq!((network.port, network.protected_mode), (26379, false));
    assert_eq!(network.timeout, 3);
    let lines = loaded.deferred.sentinel;
    assert_eq!(lines[0].words[..2], [b"monitor".to_vec(), b"a".to_vec()]);
    assert_eq!(lines.len(), 2);
}

#[test]
fn files_of_newer_servers_are_read_with_one_note() {
    let text = "array-slice-size 4096\nhash-seed abc\narray-slice-size 1\nprimaryauth secret\n\
            commandlog-execution-slower-than 5\nimport-mode no";
    let loaded = run(&["-"], text).expect("the configuration is valid");
    assert_eq!(value(&loaded, "masterauth"), "secret");
    assert_eq!(loaded.settings.slow_log.log_slower_than, 5);
    let [note] = &loaded.notes[..] else {
        panic!("{:?}", loaded.notes)
    };
    assert!(
        note.contains(": array-slice-size (") && note.contains("; hash-seed ("),
        "{note}"
    );
}

#[test]
fn the_whole_is_checked_at_the_end() {
    let in_cluster = |text: &str| {
        let mut loader = Loader::default();
        loader
            .text(text.as_bytes(), &Origin::Stdin)
            .expect("the configuration is valid");
        loader.settings.cluster.enabled = true;
        loader
            .check_whole()
            .map(|()| loader.finish(Source::Nowhere))
    };
    let fault = in_cluster("replicaof a 1").expect_err("a replica cannot be in a cluster");
    assert!(fault.to_string().contains("not allowed in cluster mode"));
    let loaded = in_cluster("hz 9999\nio-threads 4").expect("the configuration is valid");
    assert_eq!(
        (
            loaded.settings.general.databases,
            loaded.settings.advanced.hz
        ),
        (1, 500)
    );
    assert_eq!(loaded.notes.len(), 2, "{:?}", loaded.notes);
    assert!(
        run(&["-"], "logfile /no/such/dir/log")
            .expect_err("the log file cannot be created")
            .contains("Can't open the log file: No such")
    );
}

#[test]
fn files_of_the_redis_test_suite_are_accepted() {
    let text = "always-show-logo yes\nnotify-keyspace-events KEA\ndaemonize no\npidfile /x.pid\nport 6379\ntimeout 0\n\
            bind 127.0.0.1\nloglevel verbose\nlogfile ''\ndatabases 16\nlatency-monitor-threshold 1\n\
            repl-diskless-sync-delay 0\nsave ''\nrdbcompression yes\ndbfilename dump.rdb\nslave-serve-stale-data yes\n\
            appendonly no\nappendfsync everysec\nno-appendfsync-on-rewrite no\nactiverehashing yes\n\
            enable-protected-configs yes\nenable-debug-command yes\nenable-module-command yes\n\
            propagation-error-behavior panic\nshutdown-on-sigterm force\ncluster-ping-interval 100\n";
    let loaded = run(&["-"], text).expect("the configuration is valid");
    assert_eq!(value(&loaded, "save"), "");
    assert_eq!(value(&loaded, "notify-keyspace-events"), "AKE");
    assert_eq!(loaded.settings.cluster.ping_interval, 100);
}

#[test]
fn parameters_without_implementation_are_accepted_only_at_their_defaults() {
    let stock = "backupdirname \"backupdir\"\nbackup-sealed-ttl 0\nrepl-compression 0\nrepl-compression no\n\
                     repl-throttling-enabled NO\nsearch-threads 20\nsearch-ext-load \"\"\nsearch-_numeric-compress no";
    let toml = "backup-sealed-ttl = 0\nrepl-compression = false\n[search]\nthreads = 20";
    for text in [stock, toml] {
        let loaded = run(&["-"], text).expect("all values are defaults");
        assert_eq!(loaded.settings, Settings::default());
    }
    for (line, why) in [
        ("preload-file rdb:/dump.rdb", "`darter restore`"),
        ("repl-compression lz4", "only 'no' is accepted"),
        ("search-min-stem-len 2", "only '4' is accepted"),
        ("backup-seeled-ttl 0", "did you mean 'backup-sealed-ttl'"),
        ("role reader +@read", NO_ROLES),
    ] {
        let fault = run(&["-"], line).expect_err("the line is refused");
        assert!(fault.contains(why), "{fault}");
    }
}

#[test]
fn a_protected_bus_needs_tls() {
    let start = |lines: &str| {
        let text = format!("cluster-bus-port-protected-mode yes\n{lines}");
        run(&["-"], &text).map(drop)
    };
    let fault = start("cluster-enabled yes").expect_err("the bus is open");
    assert!(fault.contains("set tls-cluster to yes"), "{fault}");
    assert_eq!(start(""), Ok(()));
    assert_eq!(start("cluster-enabled yes\ntls-cluster yes"), Ok(()));
    assert_eq!(
        start("cluster-enabled yes\ncluster-bus-port-protected-mode no"),
        Ok(())
    );
}

#[test]
fn defaults_are_those_of_redis() {
    let facts = include_str!("../testdata/redis-7.0.15.tsv");
    let mut checked = 0;
    for (name, default) in facts.lines().filter_map(|line| line.split_once('\t')) {
        let found = query::get(&Settings::default(), &[name.as_bytes()]);
        let [(_, value)] = found.as_slice() else {
            panic!("unknown parameter {name}")
        };
        if name != "dir" {
            assert_eq!(String::from_utf8_lossy(value), default, "{name}");
        }
        checked += 1;
    }
    assert_eq!(checked, 192);
}

#[test]
fn every_name_of_7_2_is_known() {
    for name in include_str!("../testdata/redis-7.2-names.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (hidden, name) = match name.strip_prefix("hidden ") {
            Some(name) => (true, name),
            None => (false, name),
        };
        let row =
            catalogue::find(name.as_bytes()).unwrap_or_else(|| panic!("unknown parameter {name}"));
        assert_eq!(row.marks.has(Marks::HIDDEN), hidden, "{name}");
    }
}

proptest::proptest! {
    #[test]
    fn arbitrary_text_never_panics(text: Vec<u8>) {
        let sources = Sources { stdin: true, ..Sources::default() };
        let _ = load(&sources, &mut text.as_slice());
    }
}
