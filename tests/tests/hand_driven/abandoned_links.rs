//! FORWARD ABANDON: no write of a link that its sender has given up follows the commands of a new link.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// Opens a link. Returns it with the request that abandons it.
fn open_link(server: &mut HandDriven) -> (ClientId, String) {
    let link = server.connect();
    let welcome = server.ask(link, "FORWARD OPEN default 2 0 0");
    let id = welcome.split(['/', ' ']).nth(2).expect("an ID");
    (link, format!("FORWARD ABANDON {id}"))
}

#[test]
fn a_waiting_write_of_an_abandoned_link_never_runs() {
    for cores in [1, 3] {
        let mut server = HandDriven::new(cores, Settings::default());
        let (old, abandon) = open_link(&mut server);
        let (new, _) = open_link(&mut server);
        assert_eq!(server.ask(old, "BLPOP jobs 0"), "");
        // The second request finds no link.
        let requests = format!("{abandon}\r\n{abandon}\r\nRPUSH jobs 1");
        assert_eq!(server.ask(new, &requests), ":1\r\n");
        assert!(!server.is_open(old));
        assert_eq!(server.ask(new, "LLEN jobs"), ":1\r\n");
    }
}

#[test]
fn only_links_are_abandoned() {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    let id = server.ask(client, "CLIENT ID");
    let (link, abandon) = open_link(&mut server);
    assert_eq!(server.ask(client, &abandon), "-ERR syntax error\r\n");
    let requests = format!("FORWARD ABANDON {}\r\nINCR n", id[1..].trim_end());
    assert_eq!(server.ask(link, &requests), ":1\r\n");
    assert!(server.is_open(client));
}
