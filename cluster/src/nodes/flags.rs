//! Flags of a node, as in messages, in nodes.conf and in CLUSTER NODES.

bitflags::bitflags! {
    /// Flags of a node. Unknown bits of newer peers are kept.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct NodeFlags: u16 {
        /// Is a primary.
        const PRIMARY = 1;
        /// Is a replica.
        const REPLICA = 2;
        /// Can't be reached by the sender.
        const SUSPECTED = 4;
        /// Can't be reached by a majority.
        const FAILED = 8;
        /// Is the node that sent or wrote this.
        const MYSELF = 16;
        /// Its real id is not known yet.
        const HANDSHAKE = 32;
        /// Its address is unknown or wrong.
        const NO_ADDRESS = 64;
        /// Gets a MEET when it is connected.
        const MEET = 128;
        /// Replicas may migrate to it.
        const ATTRACTS_REPLICAS = 256;
        /// Never starts an election by itself.
        const NO_FAILOVER = 512;
        /// Reads all extensions of messages.
        const READS_EXTENSIONS = 1024;
        /// Valkey's own, since 8.0: it reads published messages with a short header.
        const READS_SHORT_HEADERS = 2048;

        const _ = !0;
    }
}

/// Names in files and replies, in Redis's order.
const NAMES: [(NodeFlags, &str); 8] = [
    (NodeFlags::MYSELF, "myself"),
    (NodeFlags::PRIMARY, "master"),
    (NodeFlags::REPLICA, "slave"),
    (NodeFlags::SUSPECTED, "fail?"),
    (NodeFlags::FAILED, "fail"),
    (NodeFlags::HANDSHAKE, "handshake"),
    (NodeFlags::NO_ADDRESS, "noaddr"),
    (NodeFlags::NO_FAILOVER, "nofailover"),
];
const NONE: &str = "noflags";

impl NodeFlags {
    /// Names of the flags, separated by commas.
    pub fn names(self) -> String {
        let names = NAMES.iter().filter(|(flag, _)| self.contains(*flag));
        let names: Vec<&str> = names.map(|(_, name)| *name).collect();
        if names.is_empty() {
            return NONE.to_owned();
        }
        names.join(",")
    }

    /// Parses names that are separated by commas.
    ///
    /// # Errors
    /// The first unknown name.
    pub fn parse(names: &str) -> Result<Self, &str> {
        let mut flags = NodeFlags::empty();
        for word in names.split(',').filter(|word| *word != NONE) {
            let known = NAMES
                .iter()
                .find(|(_, name)| name.eq_ignore_ascii_case(word));
            flags |= known.map(|(flag, _)| *flag).ok_or(word)?;
        }
        Ok(flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back() {
        let some = NodeFlags::MYSELF | NodeFlags::REPLICA | NodeFlags::NO_FAILOVER;
        assert_eq!(some.names(), "myself,slave,nofailover");
        assert_eq!(NodeFlags::parse("myself,slave,nofailover"), Ok(some));
        assert_eq!(NodeFlags::empty().names(), "noflags");
        assert_eq!(NodeFlags::parse("noflags"), Ok(NodeFlags::empty()));
        assert_eq!(NodeFlags::parse("master,wizard"), Err("wizard"));
    }
}
