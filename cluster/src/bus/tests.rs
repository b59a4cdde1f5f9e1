//! Property tests: encoding and decoding are inverse, and no bytes cause harm.

use engine::random::Random;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::definitions::{Summary, Version};
use crate::nodes::{Address, HostName, NodeFlags, NodeId, NodeName};
use crate::slots::{Direction, Move, Moves};
use crate::slots::{Slot, SlotSet};

fn id() -> impl Strategy<Value = NodeId> {
    any::<u64>().prop_map(|seed| NodeId::draw(&mut Random::new(seed)))
}

fn address() -> impl Strategy<Value = Option<Address>> {
    prop_oneof![
        Just(None),
        "[0-9]{1,3}\\.[0-9]{1,3}\\.1\\.1".prop_map(|text| Address::parse(text.as_bytes())),
        "[a-f0-9:]{45}".prop_map(|text| Address::parse(text.as_bytes())),
    ]
}

fn slots() -> impl Strategy<Value = SlotSet> {
    vec((0..Slot::COUNT, 0..Slot::COUNT), 0..4).prop_map(|ranges| {
        let mut set = SlotSet::default();
        for (first, last) in ranges {
            let (first, last) = (Slot::new(first).unwrap(), Slot::new(last).unwrap());
            set.extend(SlotSet::range(first, last).iter());
        }
        set
    })
}

fn header() -> impl Strategy<Value = Header> {
    let ids = (id(), proptest::option::of(id()), address(), slots());
    let numbers = (any::<[u64; 3]>(), any::<[u16; 4]>());
    let flags = (any::<bool>(), 0_u8..4);
    (ids, numbers, flags).prop_map(
        |((sender, primary, address, slots), (epochs, ports), (is_failed, flags))| Header {
            sender,
            primary,
            address,
            ports: (ports[0], ports[1]),
            bus_port: ports[2],
            current_epoch: epochs[0],
            config_epoch: epochs[1],
            offset: epochs[2],
            slots,
            flags: NodeFlags::from_bits_retain(ports[3]),
            is_failed,
            message_flags: MessageFlags::from_bits_retain(flags),
        },
    )
}

fn gossip() -> impl Strategy<Value = Gossip> {
    (id(), any::<[u32; 2]>(), address(), any::<[u16; 4]>()).prop_map(
        |(id, [ping_sent, pong_received], address, ports)| Gossip {
            id,
            ping_sent,
            pong_received,
            address,
            ports: (ports[0], ports[1]),
            bus_port: ports[2],
            flags: NodeFlags::from_bits_retain(ports[3]),
        },
    )
}

fn moves() -> impl Strategy<Value = Moves> {
    let directions = prop_oneof![Just(Direction::Migrating), Just(Direction::Importing)];
    let moved = (directions, id(), slots()).prop_map(|(direction, peer, slots)| Move {
        direction,
        peer,
        slots,
    });
    (any::<u64>(), vec(moved, 0..3)).prop_map(|(version, all)| Moves { version, all })
}

fn extensions() -> impl Strategy<Value = Extensions> {
    let names = (
        proptest::option::of("[a-z0-9.-]{1,255}"),
        proptest::option::of("[a-zäß0-9_]{1,80}"),
    );
    let forgotten = vec((id(), any::<u64>()), 0..3);
    let others = (proptest::option::of(id()), proptest::option::of(moves()));
    (names, forgotten, others).prop_map(|((host, name), forgotten, (group, moves))| Extensions {
        definitions: moves.as_ref().map(|moves| Summary {
            version: Version::default().next(moves.version),
            has_libraries: moves.all.is_empty(),
        }),
        note: None,
        fingerprints: name.as_deref().map(Into::into),
        data: moves.as_ref().map(|moves| {
            let text = format!(
                "service=yielding,fitness=ahead,has_data=1,offset={}",
                moves.version
            );
            Box::new(crate::nodes::DataReport::parse(&text).unwrap())
        }),
        member_records: group.and_then(|id| {
            crate::nodes::MemberRecords::parse(&format!("gone:{id},fence:7/3-9/2,backs:{id}"))
                .map(Box::new)
        }),
        report: name.as_ref().map(|it| {
            Box::new(
                format!("2 {} 1 4-1 7 1 1 +1@a +2@b", it.len())
                    .parse()
                    .unwrap(),
            )
        }),
        for_clients: host.as_ref().map_or_else(Default::default, |text| {
            crate::nodes::ClientEndpoint {
                ipv4: Some([10, 0, 0, text.len() as u8].into()),
                ipv6: Some(std::net::Ipv6Addr::LOCALHOST),
                port: text.len() as u16,
                tls_port: 443,
            }
        }),
        host_name: host.and_then(|text| HostName::parse(text.as_bytes())),
        name: name.and_then(|text| NodeName::parse(text.as_bytes())),
        forgotten,
        group,
        moves,
    })
}

fn heartbeat() -> impl Strategy<Value = Heartbeat> {
    (vec(gossip(), 0..5), extensions())
        .prop_map(|(gossip, extensions)| Heartbeat { gossip, extensions })
}

fn publication() -> impl Strategy<Value = Publication> {
    (vec(any::<u8>(), 0..20), vec(any::<u8>(), 0..300))
        .prop_map(|(channel, message)| Publication { channel, message })
}

fn body() -> impl Strategy<Value = Body> {
    prop_oneof![
        heartbeat().prop_map(Body::Ping),
        heartbeat().prop_map(Body::Pong),
        heartbeat().prop_map(Body::Meet),
        id().prop_map(Body::Fail),
        publication().prop_map(Body::Publish),
        publication().prop_map(Body::PublishShard),
        Just(Body::AuthRequest),
        Just(Body::AuthAck),
        Just(Body::MfStart),
        (any::<u64>(), id(), slots()).prop_map(|(config_epoch, owner, slots)| Body::Update {
            config_epoch,
            owner,
            slots
        }),
        (any::<[u8; 8]>(), any::<u8>(), vec(any::<u8>(), 0..50)).prop_map(
            |(module, kind, payload)| Body::Module {
                module,
                kind,
                payload
            }
        ),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    (header(), body()).prop_map(|(mut header, body)| {
        // The encoder sets it if there are extensions.
        header.message_flags |= MessageFlags::READS_EXTENSIONS;
        Message { header, body }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn messages_are_read_back(message in message()) {
        let bytes = message.encode();
        prop_assert_eq!(u32::from_be_bytes(bytes[4..8].try_into().unwrap()) as usize, bytes.len());
        prop_assert_eq!(Message::decode(&bytes), Ok(message));
    }

    #[test]
    fn messages_arrive_in_any_pieces(messages in vec(message(), 1..4), piece in 1..5000_usize) {
        let bytes: Vec<u8> = messages.iter().flat_map(Message::encode).collect();
        let (mut frames, mut found) = (Frames::default(), Vec::new());
        for piece in bytes.chunks(piece) {
            frames.push(piece);
            while let Some(frame) = frames.next(1 << 20).unwrap() {
                found.push(Message::decode(frame).unwrap());
            }
        }
        prop_assert!(frames.is_empty());
        prop_assert_eq!(found, messages);
    }

    #[test]
    fn truncated_messages_are_ignored(message in message(), cut in any::<prop::sample::Index>()) {
        let bytes = message.encode();
        let cut = cut.index(bytes.len());
        prop_assert!(Message::decode(&bytes[..cut]).is_err());
        let longer = [&bytes[..], &[0]].concat();
        prop_assert_eq!(Message::decode(&longer), Err(MessageFault::Length));
    }

    #[test]
    fn damaged_messages_do_no_harm(
        message in message(),
        damage in vec((any::<prop::sample::Index>(), any::<u8>()), 1..20),
    ) {
        let mut bytes = message.encode();
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        // Whatever is accepted can be encoded and read again.
        if let Ok(message) = Message::decode(&bytes) {
            prop_assert_eq!(Message::decode(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn any_bytes_are_cut_or_refused(bytes in vec(any::<u8>(), 0..300), is_signed in any::<bool>()) {
        let mut frames = Frames::default();
        if is_signed {
            frames.push(b"RCmb\0\0\x08\xd0");
        }
        frames.push(&bytes);
        while let Ok(Some(frame)) = frames.next(1 << 20) {
            let _ = Message::decode(frame);
        }
        let _ = Message::decode(&bytes);
    }
}

#[test]
fn foreign_streams_are_refused() {
    let next = |bytes: &[u8]| {
        let mut frames = Frames::default();
        frames.push(bytes);
        frames.next(1 << 20).map(|frame| frame.map(<[u8]>::len))
    };
    assert_eq!(next(b"GET"), Ok(None));
    assert_eq!(next(b"GET / HTTP"), Err(StreamFault::Signature(*b"GET ")));
    assert_eq!(next(b"RCmb\0\0"), Ok(None));
    assert_eq!(next(b"RCmb\0\0\x08\xcf"), Err(StreamFault::Length(2255)));
    assert_eq!(
        next(b"RCmb\0\x10\0\x01"),
        Err(StreamFault::Length(0x10_0001))
    );
    assert_eq!(next(b"RCmb\0\x10\0\0"), Ok(None));
}

#[test]
fn lengths_are_those_of_redis() {
    let header = Header {
        sender: NodeId::draw(&mut Random::new(1)),
        primary: None,
        address: None,
        ports: (6379, 0),
        bus_port: 16379,
        current_epoch: 1,
        config_epoch: 1,
        offset: 0,
        slots: SlotSet::default(),
        flags: NodeFlags::PRIMARY,
        is_failed: false,
        message_flags: MessageFlags::empty(),
    };
    let len = |body| {
        let header = header.clone();
        Message { header, body }.encode().len()
    };
    let publication = Publication {
        channel: b"ab".to_vec(),
        message: b"cde".to_vec(),
    };
    assert_eq!(len(Body::Ping(Heartbeat::default())), 2256);
    assert_eq!(len(Body::Fail(header.sender)), 2296);
    assert_eq!(len(Body::Publish(publication)), 2264 + 5);
    assert_eq!(len(Body::AuthRequest), 2256);
    let update = Body::Update {
        config_epoch: 1,
        owner: header.sender,
        slots: SlotSet::default(),
    };
    assert_eq!(len(update), 4352);
    let module = Body::Module {
        module: [0; 8],
        kind: 1,
        payload: vec![7; 4],
    };
    assert_eq!(len(module), 2269 + 4);
}
