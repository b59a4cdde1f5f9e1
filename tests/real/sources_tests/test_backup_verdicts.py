"""A backup is called whole only if it has all writes from before the command, by whichever method it is made."""

from cluster_nodes import DARTER, until
from common import REDIS8, run
from importing import ImportTest, figure


class Verdicts(ImportTest):
    def test_no_method_calls_a_detached_replica_whole(self) -> None:
        for program in (REDIS8, DARTER):
            primary = self.cluster.server(program)
            replica = self.follow(program, primary)
            run(replica, "ACL SETUSER reader on >p ~* +@read +@connection +info +function|list")
            backup = ["backup", replica.folder / "backups", "--keep", 1, "--from"]
            reader = f"redis://reader:p@{replica.address}"
            self.assert_tool(0, *backup, reader)
            [good] = (replica.folder / "backups").iterdir()
            primary.stop()
            until("the lost link", lambda: replica.fields("INFO")["master_link_status"] == "down")
            self.assert_tool(1, *backup, replica.address)
            for method in ([reader], [replica.address, "--files"]):
                self.assertIn("lost the link", self.assert_tool(3, *backup, *method))
            self.assertTrue(good.exists())
