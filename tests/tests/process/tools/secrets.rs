//! Other users of the machine can read neither a tool's passwords nor the data that it writes.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use darter_tests::real::replicas::{info, until};
use darter_tests::real::{Scene, named, run_words};

use super::{finish_second, run, start};

/// Runs a tool with a mask that hides nothing.
fn run_without_mask(line: &str) {
    let program = named("darter");
    let script = format!("umask 0; exec {} {line}", program.get_program().display());
    let (status, said) = run_words(Command::new("sh"), &["-c", &script]);
    assert_eq!(status, 0, "{line}: {said}");
}

/// A path and all that is below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let below = entries.flat_map(|entry| tree(&entry.path()));
    below.chain([path.to_owned()]).collect()
}

#[test]
#[ignore = "starts processes"]
fn the_files_of_a_tool_are_private_and_belong_to_the_owner_of_a_prepared_directory() {
    let scene = Scene::new("private-files");
    let (server, mut client) = start("--appendonly yes --aof-timestamp-enabled yes");
    run(&mut client, "SET card 1; WAITAOF 1 0 0");
    let before = finish_second();
    run(&mut client, "SET card 2; WAITAOF 1 0 0");
    let [backups, new, prepared] = ["all/backups", "new", "prepared"].map(|name| scene.path(name));
    fs::create_dir(&prepared).expect("the name is free");
    // Only root can give a directory away. For another user, the test shows that the files stay that user's.
    let _ = chown(&prepared, Some(4242), Some(4242));
    let owner = fs::metadata(&prepared).expect("it exists").uid();
    let address = server.address();
    run_without_mask(&format!("backup {backups} --from {address}"));
    run_without_mask(&format!("backup {backups} --from {address} --files"));
    run_without_mask(&format!("restore {backups} --into {new}"));
    run_without_mask(&format!("restore {backups} --into {prepared}"));
    for path in tree(prepared.as_ref()) {
        assert_eq!(path.metadata().expect("it exists").uid(), owner, "{path:?}");
    }
    run_without_mask(&format!(
        "check --truncate-to-timestamp {before} {prepared}"
    ));
    let manifest = format!("{prepared}/appendonlydir/appendonly.aof.manifest");
    assert_eq!(fs::metadata(manifest).expect("it exists").uid(), owner);
    let shared = scene.path("shared");
    fs::create_dir(&shared).expect("the name is free");
    if chown(&shared, Some(0), Some(4242)).is_ok() {
        fs::set_permissions(&shared, PermissionsExt::from_mode(0o770)).expect("it exists");
        run_without_mask(&format!("restore {backups} --into {shared}"));
        let snapshot = fs::metadata(format!("{shared}/dump.rdb")).expect("it exists");
        assert_eq!((snapshot.gid(), snapshot.mode() & 0o777), (4242, 0o660));
    }
    let written = [scene.path("all"), new, format!("{prepared}/appendonlydir")];
    for path in written.iter().flat_map(|root| tree(root.as_ref())) {
        let mode = path.metadata().expect("it exists").mode();
        assert_eq!(mode & 0o077, 0, "{path:?} has the mode {mode:o}");
    }
}

#[test]
#[ignore = "starts processes"]
fn the_list_of_processes_shows_no_password_of_a_tool() {
    let scene = Scene::new("tool-title");
    let (server, mut client) = start("");
    run(&mut client, "ACL SETUSER me on >opensesame ~* +@all");
    let from = format!("--from=redis://me:opensesame@{}", server.address());
    // The title takes the memory of the variables, too, of which there may be none.
    for variables in [&[("A", "a")][..], &[]] {
        let mut command = Command::new(named("darter").get_program());
        command.args(["backup", &scene.path("backups"), &from, "--for", "200"]);
        command.env_clear().envs(variables.iter().copied());
        let mut tool = command.stdout(Stdio::null()).spawn().expect("it starts");
        let mut await_replicas = |count: &str| {
            until("the tool's link", || {
                info(&mut client, "replication", "connected_slaves") == count
            });
        };
        await_replicas("1");
        let title = fs::read_to_string(format!("/proc/{}/cmdline", tool.id()));
        tool.kill().and_then(|()| tool.wait()).expect("it runs");
        await_replicas("0");
        let title = title.expect("it ran");
        assert!(
            title.contains("backup") && !title.contains("opensesame"),
            "{title}"
        );
    }
}
