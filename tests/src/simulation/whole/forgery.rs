//! Changes a valid history into one that a server with a fault would have produced, to show that the search refuses it.

use super::replies::{array_of, elements};
use crate::simulation::command::{Command, Operation};
use crate::simulation::history::{Event, History, Inbox, Received};
use crate::simulation::server_command::ServerCommand;

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgery {
    /// A client that has waited for several keys prefers the last of them.
    WaiterTakesLastKey,
    /// A reader that has waited for several keys gets only one.
    WaiterReadsOneKey,
    /// Of two clients that wait for a key, the later one is served first.
    WaiterOvertaken,
    /// One of several subscribers gets the messages of two clients in the opposite order.
    SubscribersDisagree,
    /// All subscribers get `rename_to` before `rename_from`.
    RenameEventsSwapped,
    /// DEL and MSET announce their keys from the last to the first.
    EventsAgainstArguments,
    /// A keyspace event is lost.
    EventLost,
    /// A script's message arrives twice, as if an undone run had sent it, too.
    MessageRepeated,
    /// All messages arrive with the first, before their commands have run.
    MessagesEarly,
    /// The reply to a subscriber's PING overtakes messages of acknowledged commands.
    PongOvertakes,
    /// Messages follow the confirmation of the UNSUBSCRIBE that they precede in the order.
    MessagesAfterUnsubscribe,
    /// PUBLISH counts no receiver although it has some.
    ReceiversNotCounted,
    /// The units of a client that has left are stored, but not announced.
    LeaverUnannounced,
    /// EXEC runs the commands with this name after all others.
    RunsLast(&'static str),
    /// SCAN in a transaction misses a key.
    ScanIncomplete,
}

impl Forgery {
    /// The search has to refuse each of these in some run.
    pub const ALL: [Forgery; 19] = [
        Forgery::WaiterTakesLastKey,
        Forgery::WaiterReadsOneKey,
        Forgery::WaiterOvertaken,
        Forgery::SubscribersDisagree,
        Forgery::RenameEventsSwapped,
        Forgery::EventsAgainstArguments,
        Forgery::EventLost,
        Forgery::MessageRepeated,
        Forgery::MessagesEarly,
        Forgery::PongOvertakes,
        Forgery::MessagesAfterUnsubscribe,
        Forgery::ReceiversNotCounted,
        Forgery::LeaverUnannounced,
        Forgery::RunsLast("publish"),
        Forgery::RunsLast("info"),
        Forgery::RunsLast("select"),
        Forgery::RunsLast("function"),
        Forgery::RunsLast("script"),
        Forgery::ScanIncomplete,
    ];

    /// Breaks the rule where the history has an occasion for it.
    pub(super) fn apply(self, history: &mut History) {
        match self {
            Forgery::WaiterOvertaken => swap_arrivals(history),
            Forgery::SubscribersDisagree => swap_messages_of_two_clients(history),
            _ => {
                for event in history.clients.iter_mut().flatten() {
                    self.change_event(event);
                }
                for (client, inbox) in history.inboxes.iter_mut().enumerate() {
                    self.change_messages(&mut inbox.messages, &history.clients);
                    self.move_replies(inbox, &history.clients[client]);
                }
            }
        }
    }

    /// Changes a reply, or the command for which the server has given it. Returns None if there is no reply to work with.
    fn change_event(self, event: &mut Event) -> Option<()> {
        let reply = event.reply.as_mut()?;
        let has_waited = event.arrived.is_some();
        match (self, &mut event.operation) {
            (Forgery::WaiterTakesLastKey, Operation::Run(Command::Take(keys))) if has_waited => {
                keys.reverse()
            }
            (Forgery::WaiterReadsOneKey, Operation::Run(Command::Look(_))) if has_waited => {
                *reply = array_of(&elements(reply)?[..2]);
            }
            // With a repeated key the values would differ, too.
            (Forgery::EventsAgainstArguments, Operation::Run(Command::MSet(pairs)))
                if pairs.is_sorted_by(|(key, _), (next, _)| key < next) =>
            {
                pairs.reverse()
            }
            (Forgery::EventsAgainstArguments, Operation::Run(Command::Del(keys))) => keys.reverse(),
            (
                Forgery::ReceiversNotCounted,
                Operation::Run(Command::Server(ServerCommand::Publish { .. })),
            ) => {
                *reply = b":0\r\n".into();
            }
            // The client has queued first what the server has run later.
            (Forgery::RunsLast(name), Operation::Exec(commands)) => {
                let mut replies = elements(reply)?;
                for place in 0..commands.len() {
                    if commands[place].name() == name {
                        let first_other = commands[..place]
                            .iter()
                            .take_while(|command| command.name() == name)
                            .count();
                        commands[first_other..=place].rotate_right(1);
                        replies[first_other..=place].rotate_right(1);
                    }
                }
                *reply = array_of(&replies);
            }
            (Forgery::ScanIncomplete, Operation::Exec(commands)) => {
                let place = commands
                    .iter()
                    .position(|command| command.name() == "scan")?;
                let mut replies = elements(reply)?;
                let fewer_keys = array_of(elements(replies[place])?.get(1..)?);
                replies[place] = &fewer_keys;
                *reply = array_of(&replies);
            }
            _ => {}
        }
        Some(())
    }

    /// Returns None if no message suits.
    fn change_messages(self, messages: &mut Vec<Received>, clients: &[Vec<Event>]) -> Option<()> {
        let last = *messages.last()?;
        let source = |received: &Received| {
            let mut events = clients.iter().flatten();
            events.find(|event| event.operation.published().contains(&received.message))
        };
        match self {
            Forgery::RenameEventsSwapped => {
                let place = messages.windows(2).position(|pair| {
                    pair[0].message.event() == Some("rename_from")
                        && pair[1].message.event() == Some("rename_to")
                })?;
                swap_with_next(messages, place);
            }
            Forgery::EventLost if last.message.event().is_some() => drop(messages.pop()),
            Forgery::MessageRepeated
                if matches!(
                    source(&last)?.operation,
                    Operation::Run(Command::Program(_))
                ) =>
            {
                messages.push(last);
            }
            Forgery::MessagesEarly => {
                let first = messages[0].arrived;
                messages
                    .iter_mut()
                    .for_each(|received| received.arrived = first);
            }
            Forgery::LeaverUnannounced => {
                messages
                    .retain(|received| source(received).is_none_or(|event| event.reply.is_some()));
            }
            _ => {}
        }
        Some(())
    }

    /// Moves replies ahead of the messages that have arrived since the previous reply.
    fn move_replies(self, inbox: &mut Inbox, events: &[Event]) {
        let name = match self {
            Forgery::PongOvertakes => "ping",
            Forgery::MessagesAfterUnsubscribe => "punsubscribe",
            _ => return,
        };
        for (place, event) in events
            .iter()
            .enumerate()
            .take(inbox.before_reply.len())
            .skip(1)
        {
            if matches!(&event.operation, Operation::Run(command) if command.name() == name) {
                inbox.before_reply[place] = inbox.before_reply[place - 1];
            }
        }
    }
}

/// Lets the client that was served first arrive after another one that was waiting for the same keys.
fn swap_arrivals(history: &mut History) {
    let events = history.clients.iter_mut().flatten();
    let mut served: Vec<&mut Event> = events
        .filter(|event| event.arrived.is_some() && !event.has_left())
        .collect();
    served.sort_by_key(|event| event.answered);
    for place in 1..served.len() {
        if let [first, second] = &mut served[place - 1..=place]
            && let Some(both_wait) = first.arrived.max(second.arrived)
            && both_wait < first.answered
        {
            first.asked = both_wait + 1;
            first.arrived = Some(first.asked);
        }
    }
}

/// Swaps two neighbouring messages of different clients for one subscriber, if another subscriber has both, too.
fn swap_messages_of_two_clients(history: &mut History) {
    let [.., other, inbox] = &mut history.inboxes[..] else {
        return;
    };
    let publisher = |received: &Received| {
        other
            .messages
            .iter()
            .find(|copy| copy.message == received.message)?;
        let publishes = |event: &Event| event.operation.published().contains(&received.message);
        history
            .clients
            .iter()
            .position(|events| events.iter().any(publishes))
    };
    let place = inbox.messages.windows(2).position(|pair| {
        publisher(&pair[0])
            .zip(publisher(&pair[1]))
            .is_some_and(|(first, second)| first != second)
    });
    if let Some(place) = place {
        swap_with_next(&mut inbox.messages, place);
    }
}

/// Delays a message until the next one has arrived.
fn swap_with_next(messages: &mut [Received], place: usize) {
    messages[place].arrived = messages[place + 1].arrived;
    messages.swap(place, place + 1);
}
