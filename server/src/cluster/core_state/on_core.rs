//! Methods of [`ServerCore`] for `core_state.rs`: the messages of the bus thread, and the effects of a new view on clients.

use std::rc::Rc;
use std::sync::Arc;

use cluster::machine::{Facts, Needs, Order};
use cluster::redirect::{Access, Route, Service};
use cluster::slots::Slot;
use cluster::view::View;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;

use super::CoreCluster;
use crate::cluster::exchange::{Asker, ToBus, ToCore};
use crate::cluster::routing::each_key;
use crate::cluster::settings::{BusSettings, endpoint_kind};
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::pubsub::delivery::Message;
use crate::pubsub::{Kind, Scope};
use crate::sessions::Hold;

impl ServerCore {
    /// Prepares this core for cluster mode, if the server is a node of a cluster.
    pub(crate) fn start_cluster(&mut self) {
        if self.process.cluster.is_some() {
            let cluster = CoreCluster::new();
            self.scripting
                .pool
                .borrow_mut()
                .set_view(cluster.view.clone());
            self.tasks.cluster = Some(Box::new(cluster));
        }
    }

    pub(in crate::cluster) fn cluster(&mut self) -> &mut CoreCluster<ServerCore> {
        let cluster = self.tasks.cluster.as_deref_mut();
        cluster.expect("only nodes of a cluster have work for it")
    }

    /// Sends a message to the bus thread, if there is one.
    pub(crate) fn tell_bus(&self, message: ToBus) {
        if let Some(exchange) = &self.process.cluster {
            exchange.tell_bus(message);
        }
    }

    /// Passes the current configuration to the bus thread, if there is one.
    pub(crate) fn configure_bus(&self) {
        if let Some(exchange) = &self.process.cluster {
            let settings = BusSettings::of(&self.settings, exchange.port());
            exchange.tell_bus(ToBus::Configure(Box::new(settings)));
        }
    }

    /// Passes an operator's command to the bus thread, with the facts about keys that it depends on.
    pub(crate) fn order_cluster(&mut self, order: Order, waiting: Waiting) {
        let needs = order.needs();
        let send = move |core: &mut ServerCore, waiting, has_keys| {
            let asker = Asker {
                core: core.me(),
                waiting,
            };
            core.tell_bus(ToBus::Order(asker, order, Facts { has_keys }));
        };
        match needs {
            Needs::Nothing => send(self, waiting, false),
            Needs::KeysIn(slot) => self.count_in_slot(slot, waiting, |core, waiting, count| {
                send(core, waiting, count > 0);
            }),
            Needs::Keys => {
                let has_keys = |core: &mut ServerCore| {
                    !core.engine.shard_ref().database(DbIndex(0)).is_empty()
                };
                self.ask(
                    self.process.all_cores(),
                    waiting,
                    has_keys,
                    |core, waiting, found| {
                        send(core, waiting, found.contains(&true));
                    },
                );
            }
        }
    }

    /// Does the work of cluster mode at the end of a tick.
    #[inline]
    pub(crate) fn run_cluster(&mut self) {
        if self.tasks.cluster.is_some() {
            self.run_node();
        }
    }

    fn run_node(&mut self) {
        if self.me() == ShardId(0) {
            self.take_news_of_bus();
            self.run_duties();
            self.delete_lost_keys();
        }
        self.use_turns();
        let is_full = |core: &Self| {
            core.process
                .cluster
                .as_ref()
                .is_some_and(|bus| bus.holds_publishers())
        };
        if self.cluster().has_held_publishers && !is_full(self) {
            self.cluster().has_held_publishers = false;
            self.release_all(Hold::Cluster);
        }
    }

    fn take_news_of_bus(&mut self) {
        // Messages for other cores would pile up here instead of holding the bus back.
        let Some(exchange) = self
            .process
            .cluster
            .as_ref()
            .filter(|_| !self.outgoing.is_flush_blocked)
        else {
            return;
        };
        let messages = exchange.take_for_core();
        let view = messages.iter().rev().find_map(|message| match message {
            ToCore::View(view) => Some(view.clone()),
            _ => None,
        });
        if let Some(view) = view {
            self.spread_view(view);
        }
        for message in messages {
            match message {
                ToCore::View(_) => {}
                ToCore::Deliver(publication, is_sharded) => {
                    let message = Message {
                        scope: if is_sharded {
                            Scope::Shard
                        } else {
                            Scope::Global
                        },
                        channel: publication.channel.into(),
                        payload: publication.message.into(),
                    };
                    self.publish(None, message);
                }
                ToCore::Describe(asker, question, description) => {
                    self.tell_one(asker.core, move |core| {
                        core.reply_to(asker.waiting, |core, reply| {
                            question.answer(&description, &core.settings, reply)
                        });
                    })
                }
                ToCore::Lost(slots) => self
                    .cluster()
                    .lost
                    .get_or_insert_default()
                    .extend(slots.iter()),
                ToCore::Verdict(attempt, verdict) => self.take_verdict(attempt, verdict),
                ToCore::Unlink => _ = self.kill_link(),
                ToCore::Duty(duty) => self.take_duty(duty),
            }
        }
    }

    fn spread_view(&mut self, view: Arc<View>) {
        self.cluster().spreading += 1;
        let take = move |core: &mut ServerCore| core.take_view(view.clone());
        self.ask(
            self.process.all_cores(),
            Waiting::NoReply,
            take,
            |core, _, _: Vec<()>| {
                core.cluster().spreading -= 1;
                core.grant_turns();
            },
        );
    }

    fn take_view(&mut self, view: Arc<View>) {
        let view = Rc::new(view);
        let former = std::mem::replace(&mut self.cluster().view, view.clone());
        self.scripting.pool.borrow_mut().set_view(view.clone());
        self.redirect_blocked(&view);
        self.end_subscriptions(|slot| is_served(&former, slot) && !is_served(&view, slot));
        self.release_all(Hold::Cluster);
    }

    /// Redirects the clients that wait for keys which this node does not serve any more.
    fn redirect_blocked(&mut self, view: &View) {
        let kind = endpoint_kind(&self.settings);
        // A failed cluster accepts no write that could end the wait.
        let service = match view.is_ok {
            true => Service::Up,
            false => Service::Down {
                allows_reads: false,
                allows_channels: false,
            },
        };
        self.redirect_waits(|client, command, args| {
            let access = Access {
                writes: table().row(command).flags.contains(Flags::WRITE),
                reads_replicas: client.cluster.reads_replicas,
                is_asking: true,
                ..Access::default()
            };
            let mut refusal = None;
            each_key(command, args, |key| {
                if let Route::Refused(why) = view.route(Slot::of(key), access, service) {
                    refusal.get_or_insert(why);
                }
            });
            refusal.map(|refusal| CommandError::with(refusal.line(kind)))
        });
    }

    /// Ends the subscriptions to sharded channels of lost slots, and informs their clients.
    fn end_subscriptions(&mut self, is_lost: impl Fn(Slot) -> bool) {
        let subscribers = self
            .connections
            .iter()
            .filter(|it| it.pubsub.len(Kind::ShardChannel) > 0);
        for conn in subscribers.map(|it| it.conn).collect::<Vec<_>>() {
            let Some(mut client) = self.connections.take(conn) else {
                continue;
            };
            let channels = client.pubsub.list(Kind::ShardChannel);
            for channel in channels.iter().filter(|it| is_lost(Slot::of(it))) {
                let left = self.unsubscribe(&mut client, Kind::ShardChannel, channel);
                let mut bytes = Vec::new();
                let mut message = ReplyWriter::new(&mut bytes, client.protocol);
                message.push(3);
                message.bulk(b"sunsubscribe");
                message.bulk(channel);
                message.count(left);
                client.push_message(&bytes);
            }
            self.mark(&mut client);
            self.connections.put(client);
        }
    }
}

/// True if subscribers of a slot's channels may stay on this node.
fn is_served(view: &View, slot: Slot) -> bool {
    view.mine.contains(slot) || view.copied.contains(slot) || view.claiming.contains(slot)
}
