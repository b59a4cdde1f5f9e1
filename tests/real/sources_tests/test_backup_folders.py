"""Directories of backups, as they look after years: with renamed, damaged and foreign entries."""

import os
import pathlib
import shutil
from typing import Any

from cluster_nodes import DARTER
from common import REDIS8, BinaryLink, run
from importing import ImportTest, without


class Folders(ImportTest):
    def setUp(self) -> None:
        super().setUp()
        self.source, self.target = self.pair([])
        self.backups = self.cluster.folder / "backups"

    def backup(self, value: str, *options: object) -> pathlib.Path:
        before = {*self.backups.glob("*")}
        self.source.ask("SET", "version", value)
        self.assert_tool(0, "backup", self.backups, "--from", self.source.address, *options)
        (made,) = {*self.backups.iterdir()} - before
        return made

    def restore(self, status: int) -> str:
        return self.assert_tool(status, "restore", self.backups, "--server", self.target.address, "--replace")

    def test_the_latest_is_found_by_its_time_or_the_restore_fails(self) -> None:
        old, new = self.backup("old"), self.backup("new")
        old.rename(self.backups / "before-upgrade")
        self.restore(0)
        self.assertEqual(self.target.ask("GET", "version"), "new")
        (new / "backup.toml").write_text("damaged")
        self.assertIn(new.name, self.restore(1))

    def test_a_loose_file_hides_no_backup_from_check(self) -> None:
        file = self.backup("a") / "dump.rdb"
        shutil.copy(file, self.backups)
        os.truncate(file, 40)
        self.assertIn(file.parent.name, self.assert_tool(1, "check", self.backups))

    def test_keep_counts_only_intact_and_earlier_backups(self) -> None:
        intact, emptied, changed, later = (self.backup(value) for value in "abcd")
        (emptied / "dump.rdb").unlink()
        (changed / "dump.rdb").write_bytes((changed / "dump.rdb").read_bytes().replace(b"version", b"VERSION"))
        inventory = later / "backup.toml"
        inventory.write_text(inventory.read_text().replace('made = "20', 'made = "21'))
        newest = self.backup("e", "--keep", 2)
        self.assertEqual({*self.backups.iterdir()}, {intact, emptied, changed, later, newest})
        newest = self.backup("f", "--keep", 1)
        self.assertEqual({*self.backups.iterdir()}, {later, newest})

    def test_a_snapshot_may_have_any_name(self) -> None:
        self.source = self.cluster.server(REDIS8, ["--dbfilename", "data.snapshot"])
        self.assert_tool(0, "check", self.backup("a"))
        self.assert_tool(0, "restore", self.backups, "--into", folder := self.cluster.folder / "restored")
        self.assertEqual(self.cluster.server(DARTER, ["--dir", str(folder), "--dbfilename", "data.snapshot"]).ask("GET", "version"), "a")

    def test_the_files_of_another_server_are_not_taken(self) -> None:
        options = ["--appendonly", "yes", *without("psync", "sync")]
        self.source, other = (self.cluster.server(REDIS8, options) for _ in range(2))
        run(other, "SET version other")

        def answer(link: BinaryLink, words: list[str]) -> Any:
            found = link.ask(*words)
            return ["dir", str(other.folder)] if words == ["CONFIG", "GET", "dir"] else found

        self.source.ask("SET", "version", "own")
        self.assert_tool(0, "backup", self.backups, "--from", self.proxy(self.source, answer))
        self.restore(0)
        self.assertEqual(self.target.ask("GET", "version"), "own")

    def test_only_an_increment_is_cut_to_nothing(self) -> None:
        for name in ("a.1.incr.aof", "a.1.base.rdb"):
            (file := self.cluster.folder / name).write_bytes(bytes(512))
            self.assertEqual("its first 0 bytes" in self.assert_tool(1, "check", file), "incr" in name)

    def test_a_pipe_is_not_called_damaged(self) -> None:
        os.mkfifo(pipe := self.cluster.folder / "pipe.rdb")
        self.assertIn("copy it to a file", self.assert_tool(2, "check", pipe))
