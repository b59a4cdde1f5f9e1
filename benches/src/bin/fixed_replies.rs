//! A server that does nothing but answer, through Darter's sockets and event loop. No server with
//! these sockets can need less processor time, so it shows how much is left to gain.
//!
//! GET gets 32 bytes, PING its PONG, and every other request OK. Of Redis's flags it reads `--bind`
//! and `--port`.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use darter_benches::Failure;
use engine::resp::request::{Parsed, RequestLimits, RequestParser, Span};
use runtime::clock::Instant;
use runtime::event_loop::{CoreSpec, CoreTask, Next, run_cores};
use runtime::lending::Peers;
use runtime::net::{ConnId, ListenerKind, NetEvent, NetOps, socket};

const BACKLOG: u32 = 511;

fn main() -> Result<(), Failure> {
    let flag = |name: &str| {
        std::env::args()
            .skip_while(|word| word != name)
            .nth(1)
            .ok_or(format!("{name} is missing"))
    };
    let address = SocketAddr::new(flag("--bind")?.parse()?, flag("--port")?.parse()?);
    let listener = Arc::new(socket::open_tcp(address, BACKLOG, None)?);
    let server = move |_| FixedReplies {
        listener: listener.clone(),
        inputs: Vec::new(),
        spare_buffers: Vec::new(),
        spans: Vec::new(),
    };
    Ok(run_cores(CoreSpec::new(1)?, server)
        .map_err(|why| why.to_string())?
        .join()?)
}

struct FixedReplies {
    listener: Arc<OwnedFd>,
    /// The unanswered bytes of each connection.
    inputs: Vec<Vec<u8>>,
    spare_buffers: Vec<Vec<u8>>,
    spans: Vec<Span>,
}

impl FixedReplies {
    fn answer(&mut self, ops: &mut NetOps, conn: ConnId, bytes: &[u8]) {
        let (input, mut start) = (&mut self.inputs[conn.index()], 0);
        let mut replies = self.spare_buffers.pop().unwrap_or_default();
        input.extend_from_slice(bytes);
        loop {
            let request = &input[start..];
            start += match RequestParser::default().parse(
                request,
                &RequestLimits::default(),
                &mut self.spans,
            ) {
                Ok(Parsed::Complete { consumed }) => consumed,
                Ok(Parsed::Incomplete { .. }) => break,
                Ok(Parsed::Inline { .. }) | Err(_) => return ops.close(conn),
            };
            replies.extend_from_slice(match self.spans.first().map(|name| name.of(request)) {
                Some(b"GET") => b"$32\r\nxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\r\n",
                Some(b"PING") => b"+PONG\r\n",
                _ => b"+OK\r\n",
            });
        }
        input.drain(..start);
        if !replies.is_empty() {
            ops.send(conn, replies);
        }
    }
}

impl CoreTask for FixedReplies {
    fn on_start(&mut self, ops: &mut NetOps) {
        ops.listen(
            self.listener.try_clone().expect("a descriptor is free"),
            ListenerKind::Tcp,
        );
    }

    fn on_event(&mut self, ops: &mut NetOps, event: NetEvent<'_>) {
        match event {
            NetEvent::Accepted { conn, .. } => {
                self.inputs
                    .resize(self.inputs.len().max(conn.index() + 1), Vec::new());
                self.inputs[conn.index()].clear();
            }
            NetEvent::Received { conn, bytes } => self.answer(ops, conn, bytes),
            NetEvent::Sent { mut buf, .. } => {
                buf.clear();
                self.spare_buffers.push(buf);
            }
            NetEvent::Ended { conn } => ops.close_after_send(conn),
            _ => {}
        }
    }

    fn tick(&mut self, _: &mut NetOps, _: Instant, _: &Peers<Self>) -> Next {
        Next::Park(None)
    }

    fn has_mail(&self) -> bool {
        false
    }
}
