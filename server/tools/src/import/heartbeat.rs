//! Shows a target that the tool runs. A target ends its import mode when the tool's connections are closed or silent, and the
//! other connections are silent while the tool waits for its source.

use crate::live::{Result, Trouble};
use crate::reach::client::{Client, text_of};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// The shortest `timeout` of a server is a second.
const INTERVAL: Duration = Duration::from_millis(500);

/// Its thread and its connection end when it is dropped.
pub(super) struct Heartbeat {
    _stop: Sender<()>,
}

impl Heartbeat {
    /// `client` is a connection of its own to a server in import mode.
    pub(super) fn begin(mut client: Client) -> Result<Heartbeat> {
        if let Err(why) = text_of(client.ask(&["CLIENT", "IMPORT-SOURCE", "ON"])?) {
            let address = client.address();
            // The server may just have noticed the end of an earlier tool.
            return Err(if why.contains("not in import mode") {
                Trouble::Unsettled(format!("{address} has left import mode"))
            } else {
                Trouble::Final(format!(
                    "{address} must be a Darter that allows CLIENT IMPORT-SOURCE, but {why}"
                ))
            });
        }
        let (stop, stopped) = channel();
        // After a failure the server ends the mode, which the tool notices in its next look at the target.
        std::thread::spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
                && client.ask(&["PING"]).is_ok()
            {}
        });
        Ok(Heartbeat { _stop: stop })
    }
}
