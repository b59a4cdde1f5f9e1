//! Start and end of a node.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use cluster::machine::{Action, ClientId, Event, Facts, Machine, Order, Start};
use cluster::nodes::Endpoint;
use engine::order::ShardId;

use super::bus::{self, Parts};
use super::exchange::{Duty, Exchange, ToBus, ToCore};
use super::nodes_file::NodesFile;
use super::settings::BusSettings;
use crate::core::process::Process;
use crate::listeners::sockets::open_for_thread;
use config::Settings;

/// Longest wait for the last save of nodes.conf. Everything that other nodes rely on is durable without it.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A node whose bus thread does not run yet.
pub(crate) struct Node(Parts);

impl Node {
    /// Reads nodes.conf and opens the bus port; None without cluster mode. Sets `replicaof` if the node is a replica, so that its
    /// data is loaded in that role. `seed` is random.
    ///
    /// # Errors
    /// The reason why the node can't start, for the operator.
    pub(crate) fn prepare(
        settings: &mut Settings,
        seed: u64,
    ) -> Result<Option<(Node, Exchange)>, String> {
        if !settings.cluster.enabled {
            return Ok(None);
        }
        let port = bus_port(settings)?;
        let (file, start) =
            NodesFile::open(settings.cluster.config_file.as_path(), settings.tls.cluster)?;
        let listeners = open_for_thread(port, settings).map_err(|why| {
            format!(
                "{} This is the port of the cluster bus: see cluster-port.",
                why.0
            )
        })?;
        let failed = |error| format!("Can't prepare the cluster bus: {error}");
        let exchange = Exchange::new(port).map_err(failed)?;

        let (own, is_new) = (BusSettings::of(settings, port), matches!(start, Start::New));
        let mut actions = Vec::new();
        let machine = Machine::new(start, own.machine.clone(), seed, bus::now(), &mut actions);
        settings.replication.replicaof = actions.iter().find_map(|action| match action {
            Action::Follow { endpoint, .. } => Some(bus::primary_at(endpoint, &own)),
            _ => None,
        });
        let mut parts = Parts {
            machine,
            actions,
            settings: own,
            listeners,
            file,
        };
        if is_new {
            save_identity(&mut parts)?;
        }
        Ok(Some((Node(parts), exchange)))
    }

    /// Starts the bus thread. The cores must be running.
    ///
    /// # Errors
    /// The system can't create another thread, or the process has too many open files.
    pub(crate) fn start(self, process: &Arc<Process>) -> Result<(), String> {
        let process = process.clone();
        let (report, started) = mpsc::channel();
        let run = move || {
            if let Some(exchange) = &process.cluster {
                bus::run(self.0, &process, exchange, report);
            }
        };
        let thread = std::thread::Builder::new().name("darter-bus".into());
        let started = thread
            .spawn(run)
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
    parts.machine.on(order, bus::now(), &mut parts.actions);
    let is_save = |action: &mut Action| matches!(action, Action::Save { .. });
    let first = parts.actions.extract_if(.., is_save).next();
    if let Some(Action::Save { save, text }) = first {
        let saved = parts.file.save(&text);
        saved.map_err(|error| format!("Can't write the cluster configuration file: {error}"))?;
        parts
            .machine
            .on(Event::Saved(save), bus::now(), &mut parts.actions);
    }
    Ok(())
}

/// Has the node compare the loaded keys with its slots, and with the data of its replicas. `is_from_log` is true if they come from
/// the append-only file that the node keeps.
pub(crate) fn check_loaded_keys(process: &Process, is_from_log: bool) {
    if let Some(exchange) = &process.cluster {
        exchange.tell_core(vec![ToCore::Duty(Duty::CheckKeys { is_from_log })]);
        process.threads.wake(ShardId(0));
    }
}

/// Saves the latest changes of the cluster before the process ends.
pub(crate) fn stop(process: &Process) {
    if let Some(exchange) = &process.cluster {
        let (sender, done) = mpsc::channel();
        exchange.tell_bus(ToBus::Stop(sender));
        // The wait ends when the sender is dropped.
        let _ = runtime::thread::receive_within(&done, TIMEOUT);
    }
}
