//! The rules of time series in a pipeline share their questions to all cores.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;

const RULES: usize = 300;

fn messages(server: &mut HandDriven, client: ClientId) -> usize {
    server.count(client, "stats", "total_core_messages") as usize
}

fn for_each_rule(server: &mut HandDriven, client: ClientId, line: &str) -> String {
    let mut bytes = Vec::new();
    for rule in 0..RULES {
        let line = line.replace('#', &rule.to_string());
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        encode(&words.as_args(), &mut bytes);
    }
    server.send(client, &bytes);
    server.settle();
    server.take_text(client)
}

#[test]
fn a_pipeline_of_rules_needs_few_messages_for_each() {
    let server = &mut HandDriven::new(16, Settings::default());
    let [client, writer] = [(); 2].map(|()| server.connect());
    for_each_rule(server, client, "TS.CREATE {#}raw");
    for_each_rule(server, client, "TS.CREATE {#}sum");
    for line in [
        "TS.CREATERULE {#}raw {#}sum AGGREGATION sum 10",
        "RENAME {#}sum {#}total",
    ] {
        let before = messages(server, client);
        assert_eq!(for_each_rule(server, client, line), "+OK\r\n".repeat(RULES));
        let each = (messages(server, client) - before) / RULES;
        assert!(each < 8, "{line}: {each}");
    }
    for_each_rule(server, writer, "TS.MADD {#}raw 1 7 {#}raw 11 1");
    assert_eq!(
        for_each_rule(server, writer, "TS.GET {#}total")
            .matches('7')
            .count(),
        RULES
    );
}
