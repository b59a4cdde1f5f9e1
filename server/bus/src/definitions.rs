//! Reads the search indexes and function libraries of another primary. [`cluster::definitions`] says when.

use crate::peer::connect_and_log_in;
use cluster::definitions::{Fetch, Version};
use config::Settings;
use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use peers::blocking::{BlockingPeer, PeerOptions};
use persistence::rdb::functions_payload;
use std::io;
use std::time::Duration;
use tls::Certificates;

/// An operator's command may wait for a fetch, so a silent node is given up soon.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Enough for the largest catalog: 10,000 indexes with many fields or synonyms.
const LIMITS: ValueLimits = ValueLimits {
    depth: 1,
    elements: 1 << 26,
    bytes: 1 << 30,
};

/// The wanted definitions of the other node.
#[derive(Default)]
pub struct Definitions {
    /// The dump of its search indexes, if they replace those of this node.
    pub indexes: Option<Vec<Vec<u8>>>,
    /// The sources of its libraries.
    pub libraries: Vec<Vec<u8>>,
}

/// Asks the other node. This blocks. `own` is the version of this node.
///
/// # Errors
/// The node can't be reached, is another one, or refuses a command.
pub fn read_definitions(
    certificates: &Certificates,
    settings: &Settings,
    request: &Fetch,
    own: Version,
) -> io::Result<Definitions> {
    let options = PeerOptions {
        timeout: TIMEOUT,
        buffer: 64 << 10,
        limits: LIMITS,
    };
    let peer = &mut connect_and_log_in(certificates, settings, &request.from.endpoint, options)?;
    if ask(peer, &[b"CLUSTER", b"MYID"])?.text() != Some(request.from.id.as_bytes()) {
        return Err(io::Error::other("another server has its address"));
    }
    let mut fetched = Definitions::default();
    if request.wants_libraries {
        fetched.libraries = read_libraries(peer)?;
    }
    let is_wanted = |words: &[Vec<u8>]| {
        let found = words.first().and_then(|word| Version::parse(word));
        found.is_some_and(|found| request.replaces(own, found))
    };
    match ask(peer, &[b"_FT.DEFINITIONS"]).map(words_of) {
        Ok(words) if is_wanted(&words) => {
            let dump = words_of(ask(peer, &[b"_FT.DEFINITIONS", b"DUMP"])?);
            fetched.indexes = Some(dump).filter(|dump| is_wanted(dump));
        }
        // Redis has no versions.
        Err(error) if !error.to_string().contains("unknown command") => return Err(error),
        Ok(_) | Err(_) => {}
    }
    Ok(fetched)
}

fn read_libraries(peer: &mut BlockingPeer) -> io::Result<Vec<Vec<u8>>> {
    let payload = ask(peer, &[b"FUNCTION", b"DUMP"])?;
    let sources = functions_payload::read(payload.text().unwrap_or_default());
    let sources = sources.ok().flatten();
    sources.ok_or_else(|| io::Error::other("its FUNCTION DUMP can't be read"))
}

fn ask(peer: &mut BlockingPeer, words: &[&[u8]]) -> io::Result<Value> {
    peer.send(words)?;
    match peer.reply()? {
        Value::Error(why) => Err(io::Error::other(String::from_utf8_lossy(&why))),
        reply => Ok(reply),
    }
}

fn words_of(reply: Value) -> Vec<Vec<u8>> {
    let Value::Array(words) = reply else {
        return Vec::new();
    };
    let text = |word: &Value| word.text().unwrap_or_default().to_vec();
    words.iter().map(text).collect()
}
