//! A TCP proxy in front of a server. It can be cut like a network cable: connections stay open, but no more bytes arrive.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::free_address;

/// Pause between two looks at a cut cable.
const A_MOMENT: Duration = Duration::from_millis(2);

#[derive(Default)]
struct State {
    server: Mutex<Option<SocketAddr>>,
    is_cut: AtomicBool,
    has_ended: AtomicBool,
    connections: Mutex<Vec<TcpStream>>,
}

impl State {
    /// Waits while the cable is cut. Returns false if it was removed.
    fn pass(&self) -> bool {
        while self.is_cut.load(Ordering::Acquire) && !self.has_ended.load(Ordering::Acquire) {
            std::thread::sleep(A_MOMENT);
        }
        !self.has_ended.load(Ordering::Acquire)
    }

    fn keep(&self, stream: &TcpStream) {
        let copy = stream.try_clone().expect("there are file descriptors");
        let mut kept = self.connections.lock().expect("no thread panicked");
        kept.push(copy);
    }

    fn serve(self: Arc<Self>, listener: &TcpListener) {
        while let Ok((client, _)) = listener.accept() {
            if !self.pass() {
                return;
            }
            let server = *self.server.lock().expect("no thread panicked");
            let server = server.map(TcpStream::connect);
            // While the server does not run, clients are refused.
            let Some(Ok(server)) = server else { continue };
            for stream in [&client, &server] {
                stream.set_nodelay(true).expect("the socket is open");
                self.keep(stream);
            }
            let copy = |stream: &TcpStream| stream.try_clone().expect("there are file descriptors");
            for (from, to) in [(copy(&client), copy(&server)), (server, client)] {
                let state = self.clone();
                std::thread::spawn(move || state.carry(from, to));
            }
        }
    }

    /// Copies bytes in one direction until either side closes the connection.
    fn carry(&self, mut from: TcpStream, mut to: TcpStream) {
        let mut bytes = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut bytes) {
            if !self.pass() || to.write_all(&bytes[..count]).is_err() {
                break;
            }
        }
        self.pass();
        // Either side may be closed already.
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    }
}

/// See the module comment.
pub struct Cable {
    address: SocketAddr,
    state: Arc<State>,
}

impl Default for Cable {
    fn default() -> Self {
        Cable::new()
    }
}

impl Cable {
    /// Creates a cable without a server.
    ///
    /// # Panics
    /// If no port is free.
    pub fn new() -> Self {
        let address = free_address();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, address.port()));
        let listener = listener.expect("the port is free");
        let state = Arc::new(State::default());
        let serving = state.clone();
        std::thread::spawn(move || serving.serve(&listener));
        Cable { address, state }
    }

    /// Connects it to a server. Open connections keep theirs.
    pub fn plug(&self, server: SocketAddr) {
        *self.state.server.lock().expect("no thread panicked") = Some(server);
    }

    /// Address at which the server can be reached through the cable.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Cuts the cable.
    pub fn cut(&self) {
        self.state.is_cut.store(true, Ordering::Release);
    }

    /// Mends the cable. Bytes that were sent meanwhile arrive now.
    pub fn mend(&self) {
        self.state.is_cut.store(false, Ordering::Release);
    }
}

impl Drop for Cable {
    fn drop(&mut self) {
        self.state.has_ended.store(true, Ordering::Release);
        let kept = self.state.connections.lock();
        for stream in kept.expect("no thread panicked").drain(..) {
            // The other side may have closed it.
            let _ = stream.shutdown(Shutdown::Both);
        }
        // Ends the thread that accepts connections.
        let _ = TcpStream::connect(self.address);
    }
}
