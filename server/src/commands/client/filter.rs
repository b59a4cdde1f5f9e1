//! Applies the filters of CLIENT LIST and CLIENT KILL to connections.

use super::describe::flags;
use crate::sessions::Connection;
use engine::time::SteadyMillis;
use reports::commands::client_filter::{ClientType, Condition, Filter};

/// True if `client` meets all conditions. `asker` is the id of the calling client.
pub(super) fn matches(filter: &Filter, client: &Connection, asker: u64, now: SteadyMillis) -> bool {
    filter.matches(client.id == asker, |condition| {
        holds(condition, client, now)
    })
}

fn holds(condition: &Condition, client: &Connection, now: SteadyMillis) -> bool {
    let (socket, options) = (&client.socket, &client.options);
    match condition {
        Condition::Id(ids) => ids.contains(&client.id),
        Condition::User(name) => {
            !client.replication.is_primary() && **name == *client.login.user().name()
        }
        Condition::Type(kind) => *kind == type_of(client),
        Condition::Peer(address) => address.as_ref() == Some(&socket.peer),
        Condition::Local(address) => address.as_ref() == Some(&socket.local),
        Condition::Ip(ip) => ip.is_some() && *ip == socket.peer.ip(),
        Condition::Name(name) => **name == *options.name(),
        Condition::Library(name) => *name == options.lib_name,
        Condition::LibraryVersion(version) => *version == options.lib_version,
        Condition::Flags(wanted) => {
            let flags = flags(client);
            wanted.chars().all(|flag| flags.contains(flag))
        }
        Condition::Database(db) => *db == i64::from(client.db.0),
        Condition::FollowsRedirects => options.follows_redirects(),
        Condition::Age(seconds) => now.since(socket.since).as_secs() >= *seconds,
        Condition::Idle(seconds) => client.idle(now).as_secs() >= *seconds,
    }
}

/// Returns the type of a connection.
fn type_of(connection: &Connection) -> ClientType {
    if connection.replication.is_primary() {
        ClientType::Primary
    } else if connection.is_replica() || connection.replication.hands_over() {
        ClientType::Replica
    } else if connection.pubsub.is_subscribed() {
        ClientType::PubSub
    } else {
        ClientType::Normal
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use acl::users::Users;
    use engine::command::args::OwnedArgs;
    use engine::command::error::CommandError;
    use runtime::net::{ConnId, PeerAddr};

    fn read(words: &str) -> Result<Filter, CommandError> {
        let args: OwnedArgs = words.split(' ').map(str::as_bytes).collect();
        crate::commands::register(&data_commands::rows());
        Filter::read(&args.as_args(), &Users::new(None), true)
    }

    fn client(id: u64) -> Connection {
        crate::commands::register(&data_commands::rows());
        let addr = |port| PeerAddr::Inet(([127, 0, 0, 1], port).into());
        Connection::new(
            ConnId::from_bits(0),
            engine::order::ShardId(0),
            id,
            addr(5000),
            addr(6379),
            SteadyMillis(10_000),
            Users::new(None).default_user().clone(),
        )
    }

    fn kills(words: &str, id: u64) -> bool {
        let filter = read(words).expect("right");
        matches(&filter, &client(id), 1, SteadyMillis(15_000))
    }

    #[test]
    fn all_conditions_must_be_met() {
        assert!(kills("id 2", 2) && !kills("id 3", 2));
        assert!(kills("id 2 id 3", 2) && kills("id 3 id 2", 2) && !kills("not-id 2 not-id 3", 2));
        assert!(
            kills("addr 127.0.0.1:5000 laddr 127.0.0.1:6379", 2)
                && !kills("addr 127.0.0.1:5000 id 3", 2)
        );
        assert!(kills("type normal", 2) && !kills("type pubsub", 2) && !kills("TYPE slave", 2));
        assert!(kills("maxage 5", 2) && !kills("maxage 6", 2));
        assert!(kills("user default", 2));
        assert!(kills(
            "id 7 2 ip 127.0.0.1 db 0 flags N idle 5 not-name a not-capa r",
            2
        ));
        for other in [
            "not-id 7 2",
            "ip ::1",
            "db 1",
            "flags P",
            "idle 6",
            "name a",
            "lib-name a",
            "lib-ver 1",
            "capa r",
            "type primary",
        ] {
            assert!(!kills(other, 2), "{other}");
        }
    }

    #[test]
    fn the_calling_client_is_excluded_by_default() {
        assert!(!kills("type normal", 1) && !kills("skipme yes", 1) && kills("SKIPME no", 1));
    }

    #[test]
    fn errors_are_those_of_redis() {
        let error = |words| read(words).expect_err(words).line().to_owned();
        for wrong in ["id", "id 1 addr", "nothing 1", "skipme perhaps"] {
            assert_eq!(error(wrong), "ERR syntax error");
        }
        for wrong in ["id 0", "id -1", "id x", "id 99999999999999999999"] {
            assert_eq!(error(wrong), "ERR client-id should be greater than 0");
        }
        assert_eq!(
            error("type master-of-all"),
            "ERR Unknown client type 'master-of-all'"
        );
        assert_eq!(error("user bob"), "ERR No such user 'bob'");
    }
}
