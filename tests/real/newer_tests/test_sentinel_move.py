"""Moves a group with Sentinels from Redis to Darter and back under writes, by the steps of docs/migrating.md."""

import shlex
import signal
import subprocess
import unittest

from cluster_nodes import DARTER, PATIENCE, TARGET, until
from common import REDIS8, tool
from manual_pages import blocks
from sentinel_groups import FILE, GROUP, FileNode, Group, incrementing

# Longest pause of the writes in seconds.
MAX_PAUSE = 3


class SentinelMove(unittest.TestCase):
    def setUp(self) -> None:
        self.group = self.enterContext(Group(TARGET / "real/newer" / self.id()))

    def replace_sentinels(self, program: str, options: list[str]) -> None:
        for sentinel in self.group.sentinels:
            sentinel.stop(signal.SIGTERM)
            sentinel.program, sentinel.options = program, options
            sentinel.start()
            self.group.await_sentinels()

    def switch(self, steps: str, new: FileNode) -> None:
        former = self.group.named_primary()
        for line in steps.replace("7000", str(new.port)).replace("26379", str(self.group.sentinels[0].port)).splitlines():
            done = subprocess.run(shlex.split(line), capture_output=True, text=True, timeout=PATIENCE, check=True)
            self.assertEqual(done.stdout, "OK\n", line)
        until("the switch", lambda: self.group.named_primary() is not former)
        until("the links", lambda: sum(node.is_linked() for node in self.group.nodes) == len(self.group.nodes) - 1)
        self.group.await_sentinels()

    def test_there_and_back(self) -> None:
        start_sentinel, trial, there, back = blocks("migrating.md", "A group with Sentinels")
        primary = self.group.add_server(REDIS8)
        self.group.add_server(REDIS8, f"replicaof 127.0.0.1 {primary.port}")
        self.group.add_sentinels(REDIS8, primary.port)
        status, report = tool("check", "--from", primary.address)
        self.assertEqual(status, 0, report)
        self.assertRegex(report, f"(?s)Sentinels: .* 1. Replace.* 2. .*replica-priority 0.* 3. .*SENTINEL FAILOVER {GROUP}")
        with incrementing(lambda: self.group.named_primary().link()) as traffic:
            program, file, *options = start_sentinel.split()
            self.assertEqual((program, file), ("darter", "sentinel.conf"), f"the test's file is {FILE}")
            self.replace_sentinels(DARTER, options)
            new = self.group.add_server(DARTER, *trial.replace("6379", str(primary.port)).splitlines())
            self.group.await_sentinels()
            self.switch(there, new)
            self.assertIs(self.group.named_primary(), new)
            self.switch(back, new)
            self.assertEqual(self.group.named_primary().program, REDIS8)
            self.replace_sentinels(REDIS8, options)
        self.assertEqual(traffic.acknowledged, sorted(set(traffic.acknowledged)), "an acknowledged write was lost")
        self.assertGreaterEqual(int(self.group.named_primary().ask("GET", "counter")), traffic.acknowledged[-1])
        self.assertLess(traffic.longest_pause, MAX_PAUSE)
