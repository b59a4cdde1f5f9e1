//! Reads the text of INFO and CLUSTER INFO: lines such as `role:master` or `db0:keys=7,expires=0`.

/// The name and the value of each field. Headings and blank lines are skipped.
pub fn fields(info: &str) -> impl Iterator<Item = (&str, &str)> {
    info.lines().filter_map(|line| line.split_once(':'))
}

/// The value of the first field with this name.
pub fn field<'i>(info: &'i str, name: &str) -> Option<&'i str> {
    fields(info).find_map(|(found, value)| (found == name).then_some(value))
}

/// A named part of a value such as `keys=7,expires=0`.
pub fn part<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    let mut parts = value.split(',').filter_map(|part| part.split_once('='));
    parts.find_map(|(found, text)| (found == name).then_some(text))
}

/// A replica in the INFO of its primary, from a line such as `slave0:ip=10.0.0.2,port=6379,state=online,offset=7,lag=0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedReplica<'i> {
    /// Its IP address or its host name.
    pub host: &'i str,
    /// Its port; 0 for a tool that accepts no clients.
    pub port: u16,
    /// True if it has finished its sync.
    pub is_online: bool,
    /// Seconds since its last acknowledgement.
    pub lag: Option<u64>,
}

/// The replicas that a server lists.
pub fn replicas(info: &str) -> impl Iterator<Item = ListedReplica<'_>> {
    fields(info).filter_map(|(name, value)| {
        name.strip_prefix("slave")?.parse::<u64>().ok()?;
        Some(ListedReplica {
            host: part(value, "ip")?,
            port: part(value, "port")?.parse().ok()?,
            is_online: part(value, "state") == Some("online"),
            lag: part(value, "lag").and_then(|lag| lag.parse().ok()),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_replica_may_have_colons_in_its_address() {
        let info = "# Replication\r\nslave_priority:ip=a,port=1\r\nslave0:ip=::1,port=7,state=online,lag=2\r\nslave1:ip=b\r\n";
        let replica = ListedReplica {
            host: "::1",
            port: 7,
            is_online: true,
            lag: Some(2),
        };
        assert_eq!(Vec::from_iter(replicas(info)), [replica]);
    }

    proptest! {
        #[test]
        fn each_field_and_part_is_found_by_its_whole_name(
            values in proptest::collection::btree_map("[ab_]{1,3}", "[ab:=é ]{0,4}", 0..8),
            wanted in "[ab_]{1,3}",
        ) {
            let lines: String = values.iter().map(|(name, value)| format!("# {name}\r\n{name}:{value}\r\n")).collect();
            let parts: String = values.iter().map(|(name, value)| format!("{name}={value},")).collect();
            let expected = values.get(&wanted).map(String::as_str);
            prop_assert_eq!(field(&lines, &wanted), expected);
            prop_assert_eq!(part(&parts, &wanted), expected);
        }
    }
}
