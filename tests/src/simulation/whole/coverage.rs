//! Counts the kinds of operations and messages in a history, to show that the seeds reach each of them.

use super::Figures;
use crate::simulation::command::{Command, Operation};
use crate::simulation::history::History;

/// The counts of a history. Kinds that it lacks are listed with 0.
pub(super) fn figures(history: &History) -> Figures {
    let mut figures = Figures::new();
    let mut count = |name, occurs: bool| *figures.entry(name).or_default() += u64::from(occurs);
    let received = || history.inboxes.iter().flat_map(|inbox| &inbox.messages);
    let has_event = |name| received().any(|one| one.message.event() == Some(name));
    count("runs with `rename_to`", has_event("rename_to"));
    count("runs with `new`", has_event("new"));
    let listeners = history
        .inboxes
        .iter()
        .filter(|inbox| !inbox.messages.is_empty());
    count("runs with several receivers", listeners.count() > 1);
    for event in history.clients.iter().flatten() {
        let published = event.operation.published();
        let was_received = published
            .iter()
            .any(|message| received().any(|one| one.message == *message));
        let commands = event.operation.commands();
        let is_exec = matches!(event.operation, Operation::Exec(_));
        let is_script = matches!(event.operation, Operation::Run(Command::Program(_)));
        let has = |name| commands.iter().any(|command| command.name() == name);
        count(
            "messages of single commands",
            was_received && !is_exec && !is_script,
        );
        count("transactions with messages", was_received && is_exec);
        count("scripts with messages", was_received && is_script);
        count(
            "units with messages whose client left",
            was_received && (is_exec || is_script) && event.reply.is_none(),
        );
        count("UNSUBSCRIBE", has("unsubscribe") || has("punsubscribe"));
        count("PING of subscribers", has("ping") && !is_exec && !is_script);
        count("SCAN in scripts", is_script && has("scan"));
        count("SCAN in MULTI", is_exec && has("scan"));
        count("INFO in MULTI", is_exec && has("info"));
        count("SELECT in MULTI", is_exec && has("select"));
        count("CONFIG in MULTI", is_exec && has("config"));
        count(
            "FUNCTION with FCALL in MULTI",
            has("function") && has("fcall"),
        );
        count(
            "SCRIPT with EVALSHA in MULTI",
            has("script") && has("evalsha"),
        );
        let was_served = event.arrived.is_some() && event.reply.is_some() && !event.has_left();
        let keys = event.operation.awaited_keys().unwrap_or_default();
        count(
            "served waits for several keys",
            was_served && keys.len() > 1,
        );
    }
    figures
}
