//! Tests of a core's sockets with the real kernel, on pairs of unix sockets. The core has adopted one end, the test uses the
//! other.

use super::*;
use crate::clock::Instant;
use engine::resp::spliced::Spliced;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// An event without borrowed bytes.
#[derive(Debug, PartialEq, Eq)]
enum Heard {
    Accepted(ConnId),
    Connected(ConnId),
    Received(ConnId, Vec<u8>),
    Ended(ConnId),
    Progressed(ConnId),
    Sent(ConnId, usize),
    Closed(ConnId, CloseReason),
}

impl From<NetEvent<'_>> for Heard {
    fn from(event: NetEvent<'_>) -> Self {
        match event {
            NetEvent::Accepted { conn, .. } => Heard::Accepted(conn),
            NetEvent::Offered { .. } => unreachable!("no listener offers"),
            NetEvent::Connected { conn } => Heard::Connected(conn),
            NetEvent::Received { conn, bytes } => Heard::Received(conn, bytes.to_vec()),
            NetEvent::Ended { conn } => Heard::Ended(conn),
            NetEvent::FileRead => unreachable!("no file is read"),
            NetEvent::Progressed { conn } => Heard::Progressed(conn),
            NetEvent::Sent { conn, buf, written } => {
                assert!(buf.is_empty() && buf.capacity() >= written);
                Heard::Sent(conn, written)
            }
            NetEvent::Closed { conn, reason } => Heard::Closed(conn, reason),
        }
    }
}

/// Driver to test: this file is compiled twice.
fn driver() -> NetDriver {
    match module_path!().ends_with("on_epoll") {
        true => NetDriver::Epoll,
        false => NetDriver::IoUring,
    }
}

fn net() -> Net {
    Net::new(&NetConfig {
        entries: 16,
        driver: driver(),
        ..NetConfig::default()
    })
    .unwrap()
}

fn adopted(net: &mut Net) -> (ConnId, UnixStream) {
    let (ours, theirs) = UnixStream::pair().unwrap();
    theirs
        .set_read_timeout(Some(Duration::from_secs(5)))
        .unwrap();
    (net.ops().adopt(OwnedFd::from(ours)), theirs)
}

/// Runs turns until nothing has happened for 30 ms. Leaves out `Progressed` events, whose number depends on the kernel.
fn listen_to(net: &mut Net) -> Vec<Heard> {
    let mut heard = Vec::new();
    loop {
        let until = Instant::now() + Duration::from_millis(30);
        let before = heard.len();
        let happened = net
            .turn(Wait::Until(Some(until)), &mut |_, event| {
                heard.push(event.into())
            })
            .unwrap();
        heard.retain(|heard| !matches!(heard, Heard::Progressed(_)));
        if happened == 0 && heard.len() == before {
            return heard;
        }
    }
}

/// All received bytes. Fails if there are other events.
fn received(heard: Vec<Heard>) -> Vec<u8> {
    let bytes = heard.into_iter().flat_map(|heard| match heard {
        Heard::Received(_, bytes) => bytes,
        other => panic!("unexpected {other:?}"),
    });
    bytes.collect()
}

#[test]
fn a_socket_that_is_adopted_while_a_close_is_reported_gets_another_index() {
    let mut net = net();
    let (closed, _peer) = adopted(&mut net);
    net.ops().close(closed);
    let (ours, _theirs) = UnixStream::pair().unwrap();
    let (mut socket, mut adopted) = (Some(OwnedFd::from(ours)), None);
    while adopted.is_none() {
        let soon = Instant::now() + Duration::from_millis(30);
        let mut on = |ops: &mut NetOps, _: NetEvent<'_>| {
            adopted = socket.take().map(|socket| ops.adopt(socket));
        };
        net.turn(Wait::Until(Some(soon)), &mut on).unwrap();
    }
    assert_ne!(adopted.map(ConnId::index), Some(closed.index()));
}

#[test]
fn bytes_go_both_ways() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    peer.write_all(b"hello").unwrap();
    assert_eq!(
        listen_to(&mut net),
        [Heard::Received(conn, b"hello".to_vec())]
    );
    net.ops().send(conn, b"one".to_vec());
    net.ops().send(conn, b"two".to_vec());
    net.ops().send(conn, Vec::new());
    assert_eq!(net.ops().unsent(conn), 6);
    assert_eq!(
        listen_to(&mut net),
        [Heard::Sent(conn, 3), Heard::Sent(conn, 3)]
    );
    let mut back = [0; 6];
    peer.read_exact(&mut back).unwrap();
    assert_eq!((&back, net.ops().unsent(conn)), (b"onetwo", 0));
    assert_eq!(
        net.ops().traffic(),
        Traffic {
            accepted: 0,
            received: 5,
            sent: 6
        }
    );
}

#[test]
fn a_flood_beside_other_peers_arrives_one_buffer_at_a_time() {
    let mut net = net();
    let (_, mut peer) = adopted(&mut net);
    let (_, mut other) = adopted(&mut net);
    other.write_all(b"request").unwrap();
    assert_eq!(listen_to(&mut net).len(), 1);
    let sent: Vec<u8> = (0..1_500_000_u32).map(|at| (at % 251) as u8).collect();
    let mut all = Vec::new();
    for (round, burst) in sent.chunks(150_000).enumerate() {
        peer.write_all(burst).unwrap();
        let end = all.len() + burst.len();
        while all.len() < end {
            let before = all.len();
            let mut on = |ops: &mut NetOps, event: NetEvent<'_>| {
                let NetEvent::Received { conn, bytes } = event else {
                    panic!("unexpected {event:?}");
                };
                all.extend_from_slice(bytes);
                if ops.has_filled_buffer() {
                    ops.pace_flood(conn);
                }
            };
            net.turn(Wait::Until(None), &mut on).unwrap();
            // The first burst shows the flood.
            assert!(round == 0 || all.len() - before <= 16 << 10);
        }
        assert_eq!(listen_to(&mut net), []);
    }
    assert!(all == sent);
}

#[test]
fn direct_reads_keep_the_order_of_the_bytes() {
    let mut net = net();
    let (_, mut peer) = adopted(&mut net);
    let sent: Vec<u8> = (0..2_000_000_u32).map(|at| (at % 251) as u8).collect();
    let (mut all, mut direct) = (Vec::with_capacity(sent.len()), 0);
    for (round, burst) in sent.chunks(50_000).enumerate() {
        peer.write_all(burst).unwrap();
        let end = all.len() + burst.len();
        while all.len() < end {
            let mut on = |ops: &mut NetOps, event: NetEvent<'_>| {
                let NetEvent::Received { conn, bytes } = event else {
                    panic!("unexpected {event:?}");
                };
                all.extend_from_slice(bytes);
                // The rounds between let the connection change back.
                if round % 10 < 5 {
                    let before = all.len();
                    ops.receive_into(conn, &mut all, 20_000);
                    assert!(all.len() - before <= 20_000);
                    direct += all.len() - before;
                }
            };
            let until = Instant::now() + Duration::from_secs(5);
            net.turn(Wait::Until(Some(until)), &mut on).unwrap();
            assert!(Instant::now() < until, "bytes are lost");
        }
    }
    assert!(all == sent);
    assert!(direct > sent.len() / 4, "{direct}");
    assert_eq!(net.ops().traffic().received, sent.len() as u64);
}

#[test]
fn spliced_replies_arrive_whole_through_a_full_socket() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    let mut replies = Spliced::from(b"+OK\r\n".to_vec());
    for len in [700_001, 9000, 300_000] {
        let string: Vec<u8> = (0..len).map(|at: u32| (at % 251) as u8).collect();
        replies.push_bulk(string.into());
    }
    let expected = replies.to_vec();
    net.ops().send_spliced(conn, replies);
    assert_eq!(net.ops().unsent(conn), expected.len());
    let mut back = vec![0; expected.len()];
    std::thread::scope(|scope| {
        scope.spawn(|| peer.read_exact(&mut back).unwrap());
        let until = Instant::now() + Duration::from_secs(20);
        while net.ops().unsent(conn) > 0 && Instant::now() < until {
            let soon = Instant::now() + Duration::from_millis(30);
            net.turn(Wait::Until(Some(soon)), &mut |_, _| {}).unwrap();
        }
    });
    assert!(back == expected);
}

#[test]
fn a_detached_connection_loses_no_byte_in_either_direction() {
    let (mut old, mut new) = (net(), net());
    let (conn, mut peer) = adopted(&mut old);
    assert_eq!(listen_to(&mut old), []);
    peer.write_all(b"one").unwrap();
    old.ops().send(conn, b"reply".to_vec());
    assert!(matches!(old.ops().detach(conn), Detachment::Sending));
    let mut heard = listen_to(&mut old);
    assert_eq!(heard.remove(0), Heard::Sent(conn, 5));
    peer.write_all(b"two").unwrap();
    let Detachment::Done(socket) = old.ops().detach(conn) else {
        panic!("the kernel has had its turn");
    };
    assert_eq!(old.ops().connections(), 0);
    let conn = new.ops().adopt(socket);
    heard.extend(listen_to(&mut new));
    assert_eq!(received(heard), b"onetwo");
    assert_eq!(listen_to(&mut old), []);
    new.ops().send(conn, b"!".to_vec());
    assert_eq!(listen_to(&mut new), [Heard::Sent(conn, 1)]);
    let mut back = [0; 6];
    peer.read_exact(&mut back).unwrap();
    assert_eq!(&back, b"reply!");
}

#[test]
fn a_connection_can_go_on_instead_of_being_detached() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    assert!(matches!(net.ops().detach(conn), Detachment::Pausing));
    net.ops().resume_receive(conn);
    peer.write_all(b"more").unwrap();
    assert_eq!(received(listen_to(&mut net)), b"more");
    drop(peer);
    assert_eq!(listen_to(&mut net), [Heard::Ended(conn)]);
    assert!(matches!(net.ops().detach(conn), Detachment::Ending));
}

#[test]
fn a_turn_without_events_ends_at_its_deadline() {
    let mut net = net();
    let start = Instant::now();
    let until = start + Duration::from_millis(20);
    assert_eq!(
        net.turn(Wait::Until(Some(until)), &mut |_, _| {}).unwrap(),
        0
    );
    assert!(start.elapsed() >= Duration::from_millis(19));
    assert_eq!(net.turn(Wait::No, &mut |_, _| {}).unwrap(), 0);
}

#[test]
fn few_buffers_receive_much_data() {
    let config = NetConfig {
        buffer_bytes: 64,
        buffers_first: 1,
        buffers_most: 4,
        driver: driver(),
        ..NetConfig::default()
    };
    let mut net = Net::new(&config).unwrap();
    let (_, mut first) = adopted(&mut net);
    let (_, mut second) = adopted(&mut net);
    let text: Vec<u8> = (0..50_000u32).map(|at| at as u8).collect();
    first.write_all(&text).unwrap();
    second.write_all(&text).unwrap();
    let mut bytes = received(listen_to(&mut net));
    bytes.sort_unstable();
    let mut both = [text.clone(), text].concat();
    both.sort_unstable();
    assert!(bytes == both);
}

#[test]
fn a_paused_connection_does_not_receive() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    listen_to(&mut net);
    net.ops().pause_receive(conn);
    listen_to(&mut net);
    peer.write_all(b"later").unwrap();
    assert_eq!(listen_to(&mut net), []);
    net.ops().resume_receive(conn);
    assert_eq!(
        listen_to(&mut net),
        [Heard::Received(conn, b"later".to_vec())]
    );
    net.ops().pause_receive(conn);
    net.ops().resume_receive(conn);
    net.ops().pause_receive(conn);
    net.ops().resume_receive(conn);
    peer.write_all(b"again").unwrap();
    assert_eq!(
        listen_to(&mut net),
        [Heard::Received(conn, b"again".to_vec())]
    );
}

#[test]
fn a_slot_is_reused_only_after_its_connection_was_reported_closed() {
    let mut net = net();
    let (first, _peer) = adopted(&mut net);
    net.ops().pause_receive(first);
    // After this the kernel has no active operation on the connection, so it ends as soon as it is closed.
    assert_eq!(listen_to(&mut net), []);
    assert_eq!(listen_to(&mut net), []);
    net.ops().close(first);
    let (second, _other) = adopted(&mut net);
    assert_ne!(second.index(), first.index());
    assert_eq!(
        listen_to(&mut net),
        [Heard::Closed(first, CloseReason::Asked)]
    );
    let (third, _another) = adopted(&mut net);
    assert_eq!(third.index(), first.index());
}

#[test]
fn a_connection_closes_once_and_its_id_is_stale() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    listen_to(&mut net);
    peer.write_all(b"too late").unwrap();
    net.ops().close(conn);
    net.ops().close(conn);
    assert_eq!(
        listen_to(&mut net),
        [Heard::Closed(conn, CloseReason::Asked)]
    );
    assert_eq!(net.ops().connections(), 0);
    let (next, mut other) = adopted(&mut net);
    assert_eq!(next.index(), conn.index());
    net.ops().send(conn, b"lost".to_vec());
    net.ops().pause_receive(conn);
    net.ops().close_after_send(conn);
    net.ops().close(conn);
    assert!(net.ops().fd(conn).is_none() && net.ops().unsent(conn) == 0);
    other.write_all(b"alive").unwrap();
    assert_eq!(
        listen_to(&mut net),
        [Heard::Received(next, b"alive".to_vec())]
    );
}

#[test]
fn closing_in_the_callback_stops_further_events() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    peer.write_all(&[7; 40_000]).unwrap();
    let mut heard: Vec<Heard> = Vec::new();
    for _ in 0..3 {
        let until = Some(Instant::now() + Duration::from_millis(50));
        net.turn(Wait::Until(until), &mut |ops, event| {
            ops.close(conn);
            heard.push(event.into());
        })
        .unwrap();
    }
    assert!(
        matches!(
            &heard[..],
            [Heard::Received(..), Heard::Closed(_, CloseReason::Asked)]
        ),
        "{heard:?}"
    );
}

#[test]
fn an_ended_stream_can_still_be_answered() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    peer.write_all(b"question").unwrap();
    peer.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(
        listen_to(&mut net),
        [
            Heard::Received(conn, b"question".to_vec()),
            Heard::Ended(conn)
        ]
    );
    net.ops().send(conn, b"answer".to_vec());
    net.ops().close_after_send(conn);
    net.ops().send(conn, b"not this".to_vec());
    assert_eq!(
        listen_to(&mut net),
        [
            Heard::Sent(conn, 6),
            Heard::Closed(conn, CloseReason::Finished)
        ]
    );
    let mut text = String::new();
    peer.read_to_string(&mut text).unwrap();
    assert_eq!(text, "answer");
}

/// The kernel resets a connection that is closed with unread input, and the peer may lose the reply.
#[test]
fn unread_input_resets_no_finished_connection() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    listen_to(&mut net);
    net.ops().pause_receive(conn);
    listen_to(&mut net);
    peer.write_all(&[b'x'; 100_000]).unwrap();
    net.ops().send(conn, b"answer".to_vec());
    net.ops().close_after_send(conn);
    let end = Heard::Closed(conn, CloseReason::Finished);
    assert_eq!(listen_to(&mut net), [Heard::Sent(conn, 6), end]);
    let mut text = String::new();
    peer.read_to_string(&mut text).unwrap();
    assert_eq!(text, "answer");
}

#[test]
fn the_input_of_a_peer_that_has_reset_is_delivered() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    listen_to(&mut net);
    net.ops().pause_receive(conn);
    listen_to(&mut net);
    peer.write_all(b"last words").unwrap();
    assert!(!socket::has_hung_up(descriptor_of(&mut net, conn)));
    drop(peer);
    assert!(socket::has_hung_up(descriptor_of(&mut net, conn)));
    net.ops().send(conn, vec![0; 100]);
    assert_eq!(listen_to(&mut net), [Heard::Sent(conn, 100)]);
    net.ops().resume_receive(conn);
    let received = Heard::Received(conn, b"last words".to_vec());
    assert_eq!(listen_to(&mut net), [received, Heard::Ended(conn)]);
    net.ops().close_after_send(conn);
    let end = Heard::Closed(conn, CloseReason::Finished);
    assert_eq!(listen_to(&mut net), [end]);
}

fn descriptor_of(net: &mut Net, conn: ConnId) -> i32 {
    std::os::fd::AsRawFd::as_raw_fd(&net.ops().fd(conn).unwrap())
}

#[test]
fn the_address_of_a_peer_is_known_after_its_reset() {
    for host in ["127.0.0.1", "::1"] {
        // Some containers have no IPv6.
        let Ok(listener) = std::net::TcpListener::bind((host, 0)) else {
            assert_eq!(host, "::1");
            continue;
        };
        let peer = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let address = peer.local_addr().unwrap();
        rustix::net::sockopt::set_socket_linger(&peer, Some(Duration::ZERO)).unwrap();
        drop(peer);
        let (accepted, _) = listener.accept().unwrap();
        assert_eq!(
            PeerAddr::of_peer(accepted).unwrap(),
            PeerAddr::Inet(address)
        );
    }
}

#[test]
fn an_aborted_socket_is_reset_only_with_undelivered_output() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for has_output in [false, true] {
        let mut own = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut peer, _) = listener.accept().unwrap();
        own.set_nonblocking(true).unwrap();
        if has_output {
            std::io::copy(&mut std::io::repeat(1), &mut own).unwrap_err();
        }
        socket::drop_output_at_close(&own.into());
        let end = std::io::copy(&mut peer, &mut std::io::sink());
        assert_eq!(end.is_err(), has_output);
    }
}

#[test]
fn finishing_waits_for_a_slow_reader() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    net.ops().send(conn, vec![1; 3_000_000]);
    net.ops().send(conn, vec![2; 1_000_000]);
    net.ops().close_after_send(conn);
    assert_eq!(listen_to(&mut net), []);
    assert!(net.ops().unsent(conn) > 3_000_000);
    let reader = std::thread::spawn(move || {
        let mut all = Vec::new();
        peer.read_to_end(&mut all).unwrap();
        all
    });
    let mut heard = listen_to(&mut net);
    while !matches!(heard.last(), Some(Heard::Closed(..))) {
        heard.extend(listen_to(&mut net));
    }
    assert_eq!(heard.len(), 3);
    let all = reader.join().unwrap();
    assert_eq!(
        (all.len(), all[2_999_999], all[3_000_000]),
        (4_000_000, 1, 2)
    );
}

/// A successful prompt send causes no completion, so an operation that depends on its end must not wait for an unrelated event.
#[test]
fn the_end_of_a_send_is_noticed_without_other_events() {
    const LONG: usize = 4_000_000;
    let mut net = net();
    for round in 0..50 {
        let (conn, mut peer) = adopted(&mut net);
        net.ops().pause_receive(conn);
        net.ops().send(conn, vec![1; LONG]);
        net.ops().send(conn, vec![2; 1 + 1000 * round]);
        net.ops().send(conn, vec![3; 1 + 1000 * round]);
        let reader = std::thread::spawn(move || {
            let mut all = Vec::new();
            peer.read_to_end(&mut all).unwrap();
            all.len()
        });
        let mut sent = 0;
        let until = Instant::now() + Duration::from_secs(5);
        while sent < 3 {
            net.turn(Wait::Until(Some(until)), &mut |_, event| {
                sent += usize::from(matches!(event, NetEvent::Sent { .. }));
            })
            .unwrap();
            assert!(Instant::now() < until, "no progress in round {round}");
        }
        net.ops().close(conn);
        listen_to(&mut net);
        assert_eq!(reader.join().unwrap(), LONG + 2 + 2000 * round);
    }
}

#[test]
fn closing_drops_what_the_peer_never_reads() {
    let mut net = net();
    let (conn, _peer) = adopted(&mut net);
    net.ops().send(conn, vec![1; 3_000_000]);
    assert_eq!(listen_to(&mut net), []);
    net.ops().close(conn);
    assert_eq!(
        listen_to(&mut net),
        [Heard::Closed(conn, CloseReason::Asked)]
    );
}

#[test]
fn more_operations_than_ring_entries_are_submitted() {
    let mut net = net();
    let pairs: Vec<(ConnId, UnixStream)> = (0..300).map(|_| adopted(&mut net)).collect();
    for (index, (conn, _)) in pairs.iter().enumerate() {
        net.ops().send(*conn, index.to_string().into_bytes());
    }
    assert_eq!(listen_to(&mut net).len(), 300);
    for (index, (_, mut peer)) in pairs.into_iter().enumerate() {
        let mut text = [0; 8];
        let count = peer.read(&mut text).unwrap();
        assert_eq!(&text[..count], index.to_string().as_bytes());
    }
}

#[test]
fn a_listener_accepts_until_it_is_closed() {
    let mut net = net();
    let socket = socket::open_tcp(([127, 0, 0, 1], 0).into(), 16, None).unwrap();
    let copy = std::net::TcpListener::from(socket.try_clone().unwrap());
    let addr = copy.local_addr().unwrap();
    drop(copy);
    let listener = net.ops().listen(socket, ListenerKind::Tcp);
    let first = std::net::TcpStream::connect(addr).unwrap();
    let mut peers = Vec::new();
    let until = Some(Instant::now() + Duration::from_secs(5));
    net.turn(Wait::Until(until), &mut |ops, event| {
        let NetEvent::Accepted {
            listener: by,
            conn,
            peer,
            local,
        } = event
        else {
            return;
        };
        assert_eq!((by, &local), (listener, &PeerAddr::Inet(addr)));
        let nodelay = rustix::net::sockopt::tcp_nodelay(ops.fd(conn).unwrap()).unwrap();
        assert!(
            nodelay,
            "the connection does not inherit TCP_NODELAY from its listener"
        );
        peers.push(peer);
    })
    .unwrap();
    assert_eq!(peers, [PeerAddr::Inet(first.local_addr().unwrap())]);
    net.ops().unlisten(listener);
    net.ops().unlisten(listener);
    listen_to(&mut net);
    assert!(std::net::TcpStream::connect(addr).is_err());
    assert_eq!(net.ops().connections(), 1);
}

#[test]
fn a_client_that_connects_before_a_core_listens_gets_the_options() {
    let idle = Duration::from_secs(7);
    let socket = socket::open_tcp(([127, 0, 0, 1], 0).into(), 16, Some(idle)).unwrap();
    let listener = std::net::TcpListener::from(socket);
    let addr = listener.local_addr().unwrap();
    let _client = std::net::TcpStream::connect(addr).unwrap();
    let (accepted, _) = listener.accept().unwrap();
    assert!(accepted.nodelay().unwrap());
    assert!(rustix::net::sockopt::socket_keepalive(&accepted).unwrap());
    assert_eq!(rustix::net::sockopt::tcp_keepidle(&accepted), Ok(idle));
}

/// A local TCP listener with room for `backlog` + 1 connections, and its address.
fn listener(backlog: u32) -> (std::net::TcpListener, std::net::SocketAddr) {
    let socket = socket::open_tcp(([127, 0, 0, 1], 0).into(), backlog, None).unwrap();
    let listener = std::net::TcpListener::from(socket);
    let addr = listener.local_addr().unwrap();
    (listener, addr)
}

#[test]
fn a_connection_can_be_used_before_it_is_established() {
    let mut net = net();
    let (listener, addr) = listener(16);
    let source = Some([127, 0, 0, 2].into());
    let socket = socket::connect_tcp(addr, source).unwrap();
    let conn = net.ops().adopt_connecting(socket);
    net.ops().send(conn, b"hello".to_vec());
    assert_eq!(
        listen_to(&mut net),
        [Heard::Connected(conn), Heard::Sent(conn, 5)]
    );
    let (mut peer, from) = listener.accept().unwrap();
    assert_eq!(from.ip().to_string(), "127.0.0.2");
    let mut text = [0; 5];
    peer.read_exact(&mut text).unwrap();
    peer.write_all(&text).unwrap();
    assert_eq!(
        listen_to(&mut net),
        [Heard::Received(conn, b"hello".to_vec())]
    );
}

/// The kernel drops new connections to a listener whose queue is full, so they stay in the state that remote ones have until
/// the answer arrives.
#[test]
fn a_connection_waits_until_its_peer_answers() {
    let mut net = net();
    let (listener, addr) = listener(0);
    let _first = std::net::TcpStream::connect(addr).unwrap();
    let [late, given_up] = [(); 2].map(|()| {
        let socket = socket::connect_tcp(addr, None).unwrap();
        let conn = net.ops().adopt_connecting(socket);
        net.ops().send(conn, b"hello".to_vec());
        conn
    });
    assert_eq!(listen_to(&mut net), []);
    net.ops().close(given_up);
    let end = Heard::Closed(given_up, CloseReason::Asked);
    assert_eq!(listen_to(&mut net), [end]);
    listener.accept().unwrap();
    let until = Instant::now() + Duration::from_secs(5);
    let mut heard = Vec::new();
    // The kernel repeats its request after a second.
    while heard.len() < 2 && Instant::now() < until {
        heard.extend(listen_to(&mut net));
    }
    assert_eq!(heard, [Heard::Connected(late), Heard::Sent(late, 5)]);
}

#[test]
fn a_refused_connection_is_reported_with_the_reason() {
    let mut net = net();
    let (open, addr) = listener(0);
    let _first = std::net::TcpStream::connect(addr).unwrap();
    let socket = socket::connect_tcp(addr, None).unwrap();
    let conn = net.ops().adopt_connecting(socket);
    net.ops().send(conn, b"hello".to_vec());
    assert_eq!(listen_to(&mut net), []);
    drop(open);
    let until = Instant::now() + Duration::from_secs(5);
    let mut heard = Vec::new();
    while heard.is_empty() && Instant::now() < until {
        heard.extend(listen_to(&mut net));
    }
    let end = Heard::Closed(conn, CloseReason::Broken(libc::ECONNREFUSED));
    assert_eq!(heard, [end]);
}

#[test]
fn sockets_with_active_operations_can_be_dropped() {
    let mut net = net();
    let (conn, mut peer) = adopted(&mut net);
    net.ops().send(conn, vec![1; 3_000_000]);
    peer.write_all(b"unread").unwrap();
    net.turn(Wait::No, &mut |_, _| {}).unwrap();
    let start = Instant::now();
    drop(net);
    assert!(start.elapsed() < Duration::from_millis(500));
    let mut rest = Vec::new();
    // A reset after the bytes that were being sent is as good as an end.
    let _ = peer.read_to_end(&mut rest);
    assert!(rest.len() < 3_000_000);
}
