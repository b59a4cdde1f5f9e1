//! Start and end of a node.

use crate::LocalServer;
use crate::exchange::{Duty, Exchange, ToBus, ToCore};
use crate::nodes_file::NodesFile;
use crate::settings::BusSettings;
use crate::thread::{self, Parts};
use cluster::machine::{Action, ClientId, Event, Facts, Machine, Order, Start};
use cluster::nodes::Endpoint;
use config::Settings;
use engine::order::ShardId;
use launch::Ended;
use launch::listeners::sockets::open_for_thread;
use runtime::threads::Threads;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tls::SharedTls;

/// Longest wait for the last save of nodes.conf. Everything that other nodes rely on is durable without it.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A node whose bus thread does not run yet.
pub struct Node(Parts);

impl Node {
    /// Reads nodes.conf and opens the bus port; None without cluster mode. Sets `replicaof` if the node is a replica, so that its
    /// data is loaded in that role. `seed` is random.
    ///
    /// # Errors
    /// The reason why the node can't start, for the operator.
    pub fn prepare(
        settings: &mut Settings,
        seed: u64,
    ) -> Result<Option<(Node, Arc<Exchange>)>, Ended> {
        if !settings.cluster.enabled {
            return Ok(None);
        }
        let port = bus_port(settings)?;
        let path = &settings.cluster.config_file;
        let bad_file = |why| Ended::bad_file(path, why);
        let (file, start) =
            NodesFile::open(path.as_path(), settings.tls.cluster).map_err(bad_file)?;
        let listeners = open_for_thread(port, settings).map_err(|why| {
            format!(
                "{} This is the port of the cluster bus: see cluster-port.",
                why.0
            )
        })?;
        let failed = |error| format!("Can't prepare the cluster bus: {error}");
        let exchange = Arc::new(Exchange::new(port).map_err(failed)?);

        let (own, is_new) = (BusSettings::of(settings, port), matches!(start, Start::New));
        let mut actions = Vec::new();
        let machine = Machine::new(
            start,
            own.machine.clone(),
            seed,
            thread::now(),
            &mut actions,
        );
        settings.replication.replicaof = actions.iter().find_map(|action| match action {
            Action::Follow { endpoint, .. } => Some(thread::primary_at(endpoint, &own)),
            _ => None,
        });
        let mut parts = Parts {
            exchange: exchange.clone(),
            machine,
            actions,
            settings: own,
            listeners,
            file,
        };
        if is_new {
            save_identity(&mut parts).map_err(bad_file)?;
        }
        Ok(Some((Node(parts), exchange)))
    }

    /// Starts the bus thread. The cores must be running.
    ///
    /// # Errors
    /// The system can't create another thread, or the process has too many open files.
    pub fn start(
        self,
        server: Arc<dyn LocalServer>,
        threads: Arc<Threads>,
        tls: Arc<SharedTls>,
    ) -> Result<(), String> {
        let (report, started) = mpsc::channel();
        let run = move || thread::run(self.0, server, threads, tls, report);
        let started = runtime::thread::spawn("darter-bus", run)
            .and_then(|_| runtime::thread::receive(&started).unwrap_or(Ok(())));
        started.map_err(|error| format!("Can't start the cluster bus: {error}"))
    }
}

fn bus_port(settings: &Settings) -> Result<u16, String> {
    let tls = &settings.tls;
    if tls.cluster && tls.port == 0 {
        return Err(
            "A node with tls-cluster needs a TLS port, which MIGRATE connects to: set tls-port"
                .to_owned(),
        );
    }
    if tls.port != 0 && settings.replication_port() == 0 {
        tracing::warn!(
            "This node has only a TLS port, so it can't have replicas without tls-replication yes"
        );
    }
    match (settings.port_for(tls.cluster), settings.cluster.port) {
        (0, _) if tls.port == 0 => Err("A node of a cluster needs a TCP port: set port".to_owned()),
        (0, 0) => Err("A node with only a TLS port needs tls-cluster yes, or a cluster-port for a bus without TLS".to_owned()),
        (port, 0) => port.checked_add(Endpoint::BUS_DISTANCE).ok_or_else(|| {
            format!("The cluster bus listens 10000 above port {port}, which is too high: use a port up to 55535, or set \
                 cluster-port")
        }),
        (_, bus_port) => Ok(bus_port),
    }
}

/// Makes the id of a new node durable before any other node learns it.
fn save_identity(parts: &mut Parts) -> Result<(), String> {
    let order = Event::Ordered {
        // The bus thread numbers its orders from 1, so it ignores the reply.
        client: ClientId(0),
        order: Order::SaveConfig,
        facts: Facts::default(),
    };
    parts.machine.on(order, thread::now(), &mut parts.actions);
    let is_save = |action: &mut Action| matches!(action, Action::Save { .. });
    let first = parts.actions.extract_if(.., is_save).next();
    if let Some(Action::Save { save, text }) = first {
        let saved = parts.file.save(&text);
        saved.map_err(|error| format!("Can't write the cluster configuration file: {error}"))?;
        parts
            .machine
            .on(Event::Saved(save), thread::now(), &mut parts.actions);
    }
    Ok(())
}

impl Exchange {
    /// Has the node compare the loaded keys with its slots.
    pub fn check_loaded_keys(&self, threads: &Threads) {
        self.tell_core(vec![ToCore::Duty(Duty::CheckKeys)]);
        threads.wake(ShardId(0));
    }

    /// Saves the latest changes of the cluster before the process ends.
    pub fn stop(&self) {
        let (sender, done) = mpsc::channel();
        self.tell_bus(ToBus::Stop(sender));
        // The wait ends when the sender is dropped.
        let _ = runtime::thread::receive_within(&done, TIMEOUT);
    }
}
