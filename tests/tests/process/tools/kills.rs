//! A killed tool leaves nothing for good, and a running one is not disturbed.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use darter_tests::real::crowd::ask;
use darter_tests::real::replicas::until;
use darter_tests::real::{Scene, named, run_words};
use rustix::process::{Pid, Signal, kill_process};

use super::{expect, run, start};

/// A tool that is killed when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Command for a tool whose temporary files are in the scene's `tmp`.
fn command(scene: &Scene) -> Command {
    fs::create_dir_all(scene.path("tmp")).expect("the directory can be created");
    let mut command = named("darter");
    command.env("TMPDIR", scene.path("tmp"));
    command
}

fn spawn(scene: &Scene, line: &str) -> Running {
    let mut command = command(scene);
    command
        .args(line.split(' '))
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    Running(command.spawn().expect("the tool starts"))
}

#[test]
#[ignore = "starts processes"]
fn a_backup_deletes_the_files_of_a_killed_one_but_not_of_a_running_one() {
    let scene = Scene::new("killed-backup");
    let (server, mut client) = start("");
    run(&mut client, "SET orders 100");
    let line = format!(
        "backup {} --from {}",
        scene.path("backups"),
        server.address()
    );
    let [killed, mut running] = [(); 2].map(|()| spawn(&scene, &format!("{line} --for 200")));
    until("both record", || {
        ask(&mut client, "INFO replication")
            .to_string()
            .matches("online")
            .count()
            == 2
    });
    drop(killed);
    expect(
        &format!("{line} --keep 1"),
        0,
        "deleted, as its tool has ended",
    );
    expect(&format!("{line} --keep 1"), 0, "deleted");
    kill_process(Pid::from_child(&running.0), Signal::TERM).expect("it runs");
    assert!(running.0.wait().expect("it ends").success());
    let names = scene.names("backups");
    assert!(
        names.len() == 2
            && names
                .iter()
                .all(|name| name.ends_with('Z') && !name.starts_with('.')),
        "{names:?}"
    );
}

#[test]
#[ignore = "starts processes"]
fn a_killed_restore_leaves_no_process_and_blocks_no_later_one() {
    let scene = Scene::new("killed-restore");
    let (server, mut client) = start("--appendonly yes");
    run(&mut client, "SET orders 100");
    let backups = scene.path("backups");
    expect(
        &format!("backup {backups} --files --from {}", server.address()),
        0,
        "whole",
    );
    fs::create_dir(scene.path("volume")).expect("the directory can be created");
    for (target, unfinished) in [("volume", "volume/.unfinished"), ("new", ".unfinished-new")] {
        let line = format!("restore {backups} --into {}", scene.path(target));
        let (killed, replayer) = freeze_in_replay(&scene, &line, target);
        assert!(Path::new(&scene.path(unfinished)).exists());
        expect(&line, 1, "another restore is writing");
        drop(killed);
        let state = || fs::read_to_string(format!("/proc/{replayer}/stat")).unwrap_or_default();
        until("the server of the restore has ended", || {
            state().is_empty() || state().contains(") Z ")
        });
        let (status, said) = run_words(command(&scene), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(status, 0, "{said}");
        assert_eq!(
            scene.names(target),
            ["appendonlydir", "dump.rdb", "restored.conf"]
        );
        assert_eq!(scene.names("tmp"), [""; 0]);
    }
    assert_eq!(scene.names(""), ["backups", "new", "tmp", "volume"]);
}

/// Runs a restore, and suspends it while its server replays the log. Returns it with the process ID of that server.
fn freeze_in_replay(scene: &Scene, line: &str, target: &str) -> (Running, String) {
    loop {
        let mut running = spawn(scene, line);
        let (id, pid) = (running.0.id(), Pid::from_child(&running.0));
        while running.0.try_wait().expect("it is a child").is_none() {
            // The tool is suspended for each look, so that what the test sees still holds.
            kill_process(pid, Signal::STOP).expect("it is a child");
            let children =
                fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
            let has_socket =
                |name: &String| Path::new(&scene.path(&format!("tmp/{name}/socket"))).exists();
            if !children.is_empty() && scene.names("tmp").iter().any(has_socket) {
                return (running, children.trim().to_owned());
            }
            kill_process(pid, Signal::CONT).expect("it is a child");
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        // It has ended between two looks.
        assert!(running.0.wait().expect("it has ended").success());
        fs::remove_file(scene.path(&format!("{target}/dump.rdb"))).expect("it exists");
        fs::remove_dir_all(scene.path(&format!("{target}/appendonlydir"))).expect("it exists");
        if target == "new" {
            fs::remove_dir(scene.path(target)).expect("it is empty");
        }
    }
}
