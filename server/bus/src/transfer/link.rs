//! The source's connection to the target. Its calls block, so they run on other threads than the cores.
//!
//! The commands form one stream of bytes, which is cut anywhere. So no limit of a request applies to a value.

use crate::peer::connect_and_log_in;
use crate::settings::tls_between_servers;
use cluster::nodes::Endpoint;
use cluster::slots::{JobName, Slot, SlotSet};
use config::Settings;
use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use engine::resp::command::write_words;
use peers::blocking::{BlockingPeer, PeerOptions};
use persistence::snapshot::commands::Commands;
use runtime::clock::Instant;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tls::Certificates;

/// Bytes in one request. The target's other clients wait while it runs.
const REQUEST: usize = 32 << 10;
/// Longest word that is copied before it is sent.
const MAX_COPIED_BYTES: usize = 256 << 10;
/// Number of requests that may lack their reply.
const WINDOW: usize = 16;
/// Interval at which a waiting thread checks whether the move has ended.
const GLANCE: Duration = Duration::from_millis(100);

/// Sender of a move's commands. It connects at the first one.
pub struct Link {
    name: JobName,
    slots: SlotSet,
    endpoint: Endpoint,
    certificates: Certificates,
    settings: Arc<Settings>,
    /// Set when the move has ended. It ends the wait for a reply.
    pub is_stopped: Arc<AtomicBool>,
    peer: Option<BlockingPeer>,
    unsent: Vec<u8>,
    sent: u64,
    unanswered: usize,
    /// The first error. Nothing is sent after it.
    pub fault: Option<String>,
}

impl Link {
    /// Creates the link of the move `name` to the node at `endpoint`.
    pub fn new(
        certificates: Certificates,
        settings: Arc<Settings>,
        name: JobName,
        slots: SlotSet,
        endpoint: &Endpoint,
    ) -> Self {
        Link {
            name,
            slots,
            endpoint: endpoint.clone(),
            certificates,
            settings,
            is_stopped: Arc::default(),
            peer: None,
            unsent: Vec::new(),
            sent: 0,
            unanswered: 0,
            fault: None,
        }
    }

    /// Host and port of the target, for the log.
    pub fn target(&self) -> String {
        let uses_tls = tls_between_servers(&self.settings).is_used_for(&self.endpoint);
        format!(
            "{}:{}",
            self.endpoint.address_text(),
            self.endpoint.port_for(uses_tls)
        )
    }

    /// Sends encoded commands, and waits until the target has applied everything. Returns the number of all bytes so far.
    ///
    /// # Errors
    /// The first fault of the link.
    pub fn complete(&mut self, commands: &[u8]) -> Result<u64, String> {
        let unsent = std::mem::take(&mut self.unsent);
        self.send(&unsent, WINDOW);
        self.send(commands, 0);
        self.fault.clone().map_or(Ok(self.sent), Err)
    }

    fn send(&mut self, bytes: &[u8], window: usize) {
        if self.fault.is_none() {
            let result = bytes
                .chunks(REQUEST)
                .try_for_each(|part| self.send_part(part));
            let error = result.and_then(|()| self.await_replies(window)).err();
            self.fault = error.map(|error| format!("Can't send the data to the target: {error}"));
        }
    }

    /// Sends a command from the buffers of its words. A copy of a RESTORE would double the memory that its value takes.
    fn send_uncopied(&mut self, words: &[&[u8]]) {
        let mut framing = std::mem::take(&mut self.unsent);
        framing.extend(format!("*{}\r\n", words.len()).as_bytes());
        for word in words {
            framing.extend(format!("${}\r\n", word.len()).as_bytes());
            if word.len() > MAX_COPIED_BYTES {
                self.send(&std::mem::take(&mut framing), WINDOW);
                self.send(word, WINDOW);
            } else {
                framing.extend_from_slice(word);
            }
            framing.extend(b"\r\n");
        }
        self.unsent = framing;
    }

    fn send_part(&mut self, part: &[u8]) -> io::Result<()> {
        if self.peer.is_none() {
            self.connect()?;
        }
        let (name, offset) = (self.name, self.sent.to_string());
        self.sent += part.len() as u64;
        self.unanswered += 1;
        let peer = self.peer.as_mut().ok_or(ErrorKind::NotConnected)?;
        let (name, offset) = (name.as_bytes(), offset.as_bytes());
        peer.send(&[b"CLUSTER", b"IMPORTSLOTS", name, offset, part])?;
        self.await_replies(WINDOW)
    }

    fn connect(&mut self) -> io::Result<()> {
        let timeout = Duration::from_millis(self.settings.cluster.node_timeout.max(5000) as u64);
        let options = PeerOptions {
            timeout,
            buffer: 4 << 10,
            limits: ValueLimits {
                depth: 0,
                elements: 0,
                bytes: 64 << 10,
            },
        };
        let peer = connect_and_log_in(&self.certificates, &self.settings, &self.endpoint, options)?;
        self.peer.insert(peer).set_timeout(GLANCE, timeout)
    }

    fn await_replies(&mut self, window: usize) -> io::Result<()> {
        let (began, timeout) = (Instant::now(), u64::from(self.settings.replication.timeout));
        while self.unanswered > window {
            if self.is_stopped.load(Ordering::Relaxed) {
                return Err(ErrorKind::TimedOut.into());
            }
            // Read before the socket, so that replies which have arrived during a pause of this process count.
            let is_late = began.elapsed().as_secs() > timeout;
            match self.peer.as_mut().ok_or(ErrorKind::NotConnected)?.reply() {
                Ok(Value::Error(why)) => {
                    return Err(io::Error::other(String::from_utf8_lossy(&why)));
                }
                Ok(_) => self.unanswered -= 1,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if is_late {
                        return Err(ErrorKind::TimedOut.into());
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Commands for Link {
    fn wants(&self, key: &[u8]) -> bool {
        self.slots.contains(Slot::of(key))
    }

    fn put(&mut self, words: &[&[u8]]) {
        if words.iter().any(|word| word.len() > MAX_COPIED_BYTES) {
            return self.send_uncopied(words);
        }
        write_words(&mut self.unsent, words);
        if self.unsent.len() >= REQUEST {
            let mut unsent = std::mem::take(&mut self.unsent);
            let whole = unsent.len() - unsent.len() % REQUEST;
            self.send(&unsent[..whole], WINDOW);
            unsent.drain(..whole);
            unsent.shrink_to(2 * REQUEST);
            self.unsent = unsent;
        }
    }
}
