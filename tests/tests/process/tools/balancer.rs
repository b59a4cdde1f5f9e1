//! A load balancer: a TCP proxy that picks a server for each connection.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use darter_tests::real::free_address;
use engine::random::Random;

pub(super) struct Balancer {
    pub(super) address: SocketAddr,
    has_ended: Arc<AtomicBool>,
}

impl Balancer {
    /// Listens at `address`. `pick` gets the number of each connection, from 0 on.
    pub(super) fn at(
        address: SocketAddr,
        mut pick: impl FnMut(usize) -> SocketAddr + Send + 'static,
    ) -> Balancer {
        let listener = TcpListener::bind(address).expect("the port is free");
        let has_ended = Arc::new(AtomicBool::new(false));
        let balancer = Balancer {
            address,
            has_ended: has_ended.clone(),
        };
        std::thread::spawn(move || {
            let clients = listener.incoming().flatten();
            for (number, client) in clients
                .take_while(|_| !has_ended.load(Ordering::Acquire))
                .enumerate()
            {
                if let Ok(server) = TcpStream::connect(pick(number)) {
                    carry(&client, &server);
                    carry(&server, &client);
                }
            }
        });
        balancer
    }

    /// Picks the servers in turn, beginning with the first.
    pub(super) fn in_turn(servers: [SocketAddr; 2]) -> Balancer {
        Balancer::at(free_address(), move |number| servers[number % 2])
    }

    pub(super) fn at_random(servers: Vec<SocketAddr>, seed: u64) -> Balancer {
        let mut random = Random::new(seed);
        Balancer::at(free_address(), move |_| {
            servers[random.below(servers.len() as u64) as usize]
        })
    }
}

fn carry(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] =
        [from, to].map(|stream| stream.try_clone().expect("there are file descriptors"));
    std::thread::spawn(move || {
        // Either side may close its connection at any time.
        let _ = to.set_nodelay(true);
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Write);
    });
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.has_ended.store(true, Ordering::Release);
        // Ends the thread that accepts connections.
        let _ = TcpStream::connect(self.address);
    }
}
