//! Checks that the servers of a chain of replicas still follow each other.

use crate::login::{Login, brief_options};
use config::topic::replication::Primary;
use data::resp::command::request;
use data::resp::value::Value;
use std::io::{self, Write};

/// True if a server of `chain` says that it does not follow the next one. A server that fails to answer is no evidence of that: the
/// top of the chain goes on working without it. Blocks.
pub fn is_broken(chain: &[Primary], login: &Login) -> bool {
    // Without a login, a server whose default user is open would answer as that user, which may lack the permission.
    let login = Login {
        user: login.user.clone().or(Some(b"default".to_vec())),
        ..login.clone()
    };
    chain.windows(2).any(|pair| {
        let reply = ask_for_primary(&pair[0], &login);
        let expected = [
            Value::bulk(pair[1].host.as_bytes()),
            Value::Integer(pair[1].port.into()),
        ];
        matches!(reply, Ok(Value::Array(named)) if named != expected)
    })
}

fn ask_for_primary(replica: &Primary, login: &Login) -> io::Result<Value> {
    let (host, uses_tls) = (
        replica.host.to_string(),
        login.certificates.encrypts_replication(),
    );
    let mut peer = login.connect(&host, replica.port, uses_tls, brief_options())?;
    peer.write_all(&request(&[b"FORWARD", b"PRIMARY"]))?;
    peer.reply()
}
