//! All servers get other addresses at once, as pods do. They have the same ports, so one can take the address of another.

use std::net::IpAddr;

use cluster::machine::Seed;
use cluster::nodes::HostName;

use super::*;
use crate::cluster::server::Server;

const PORT: u16 = 7000;
/// Name with the addresses of all servers.
const SERVICE: &str = "all.test";

/// Means by which nodes find each other.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Means {
    Nothing,
    HostNames,
    Seeds,
}

/// Runs a script on a formed cluster, then ends all troubles. The error has the log.
fn run(seed: u64, mix: Mix, means: Means, script: Script) -> Result<(), String> {
    let mut world = World::of_mix(mix, Random::new(seed), Fault::None, Some(Vec::new()));
    for (number, server) in world.servers.iter_mut().enumerate() {
        let settings = &mut server.settings;
        (server.port, settings.port, settings.bus_port) = (PORT, PORT, 9000);
        match means {
            Means::Nothing => {}
            Means::HostNames => {
                settings.host_name = HostName::parse(format!("n{number}.test").as_bytes())
            }
            Means::Seeds => settings.seeds.push(Seed {
                host: SERVICE.to_owned(),
                port: PORT,
            }),
        }
    }
    world.publish_names();
    let mut steps = || {
        world.form_cluster()?;
        world.run(3 * TIMEOUT)?;
        script(&mut world)?;
        world.come_to_rest().map(drop)
    };
    steps().map_err(|failure| format!("{}\nseed {seed}: {failure}", world.into_trace().join("\n")))
}

/// Runs a script that must pass the checks, with host names and with seeds.
fn play(script: Script) {
    for (seed, means) in (0..SEEDS).zip([Means::HostNames, Means::Seeds].into_iter().cycle()) {
        run(seed, Mix::scripted(3, 3, TIMEOUT), means, script)
            .unwrap_or_else(|log| panic!("{log}"));
    }
}

impl World {
    /// Gives the name server the current addresses.
    fn publish_names(&mut self) {
        let entry = |it: &Server| Some((it.settings.host_name.as_ref()?.to_string(), vec![it.ip]));
        self.names = self.servers.iter().filter_map(entry).collect();
        let all = self.servers.iter().map(|it| it.ip).collect();
        self.names.insert(SERVICE.to_owned(), all);
    }

    /// Ends all servers, and gives them random addresses of a network with `spare` more than they need. They began in network 0.
    fn move_all(&mut self, network: u8, spare: u8) {
        let mut free: Vec<u8> = (1..=self.servers.len() as u8 + spare).collect();
        for server in 0..self.servers.len() {
            self.crash(server, true);
            let host = free.swap_remove(self.dice.below(free.len() as u64) as usize);
            self.servers[server].ip = IpAddr::from([10, 0, network, host]);
        }
    }

    fn start_all(&mut self) {
        (0..self.servers.len()).for_each(|server| self.start(server));
    }
}

/// `SIM_SEEDS` and `SIM_SEED` choose other seeds.
#[test]
fn nodes_find_each_other_at_new_and_exchanged_addresses_despite_old_answers() {
    let script: Script = |world| {
        // 10.0.1.x is reserved for nodes that replace a lost one.
        let (network, spare) = [(0, 0), (0, 9), (2, 0), (2, 0)][world.dice.below(4) as usize];
        // A restart ends the promises of a calm run.
        world.mix.is_calm = false;
        world.await_replicas()?;
        world.move_all(network, spare);
        if world.chance(30) {
            world.names.clear();
        }
        for server in 0..world.servers.len() {
            world.start(server);
            let millis = world.dice.below(world.mix.node_timeout as u64);
            world.run(millis as i64)?;
            if world.chance(15) {
                world.publish_names();
            }
        }
        world.publish_names();
        world.recover()?;
        world.await_replicas()?;
        // The search also runs during all other troubles, and must do no harm there.
        world.be_troubled(5)
    };
    for seed in crate::seeds::seeds(12) {
        let means = [Means::HostNames, Means::Seeds][seed as usize % 2];
        let mix = Mix::draw(&mut Random::new(seed));
        run(seed, mix, means, script).unwrap_or_else(|log| panic!("{log}"));
    }
}

#[test]
fn current_names_are_found_without_a_failover() {
    let script: Script = |world| {
        world.move_all(1, 0);
        world.publish_names();
        world.start_all();
        world.wait_until("all are found", 3000, |it| it.disagreement().is_none())?;
        assert!((0..3).all(|server| world.is_primary(server)));
        Ok(())
    };
    play(script);
    let without = run(0, Mix::scripted(3, 3, TIMEOUT), Means::Nothing, script);
    assert!(without.is_err_and(|log| log.contains("all are found: not in")));
}

#[test]
fn a_primary_with_an_older_snapshot_waits_for_a_replica_that_has_moved() {
    play(|world| {
        world.set_all(|settings| settings.node_timeout = 5 * TIMEOUT);
        world.mix.node_timeout = 5 * TIMEOUT;
        world.await_replicas()?;
        world.move_all(1, 0);
        world.publish_names();
        world.return_with(0, 50);
        for server in [1, 2, 4, 5] {
            world.start(server);
        }
        world.run(4 * TIMEOUT)?;
        assert!(!world.serves_first(0));
        world.start(3);
        world.run_until("the replica serves", |world| world.serves_first(3))
    });
}

#[test]
fn a_name_that_leads_to_a_stranger_changes_nothing_on_either_side() {
    play(|world| {
        let (missing, stranger) = (world.id(5), world.servers.len());
        world
            .servers
            .push(Server::new(stranger, world.servers[5].settings.clone()));
        world.answers.push(None);
        world.start(stranger);
        world.run(TIMEOUT)?;
        world.order(stranger, Order::SaveConfig);
        world.run(TIMEOUT)?;
        // After a start from an older file a node accepts the sender of any PING.
        world.damage(stranger);
        let endpoint = |world: &mut World| Some(world.overview(0).node(&missing)?.endpoint.clone());
        let before = endpoint(world);
        world.crash(5, true);
        world.publish_names();
        for _ in 0..30 {
            world.run(TIMEOUT / 10)?;
            assert_eq!((world.known(0), world.known(stranger)), (6, 1));
        }
        assert!(world.servers[stranger].accepted > 0);
        assert_eq!(endpoint(world), before);
        world.crash(stranger, true);
        world.names.clear();
        world.run(TIMEOUT)?;
        world.servers.pop();
        Ok(())
    });
}

#[test]
fn nodes_find_each_other_again_after_their_copies_have_stopped() {
    const NODES: usize = 3;
    let script: Script = |world| {
        // A copy serves the same slots as its original.
        world.mix.is_managed = true;
        // No PING of an original may take its address back.
        for original in 0..NODES {
            world.split(|server| server == original);
            world.break_conns_of(original);
        }
        let copies = NODES..NODES * (2 + world.dice.below(2) as usize);
        for number in copies.clone() {
            let original = &world.servers[number % NODES];
            let mut copy = Server::new(number, original.settings.clone());
            copy.disk.file.clone_from(&original.disk.file);
            world.servers.push(copy);
            world.answers.push(None);
            world.start(number);
        }
        world.run(3 * TIMEOUT)?;
        let second = world.id(1);
        let endpoint = |world: &mut World, server: usize| {
            Some(world.overview(server).node(&second)?.endpoint.clone())
        };
        assert_ne!(endpoint(world, 0), endpoint(world, 1));
        for number in copies {
            world.crash(number, true);
            // No attempt to connect may lead to a server that is removed.
            world.servers[number].settings.bus_port = 0;
        }
        world.heal();
        world.run(TIMEOUT)?;
        world.servers.truncate(NODES);
        Ok(())
    };
    for seed in 0..SEEDS {
        run(
            seed,
            Mix::scripted(NODES, 0, TIMEOUT),
            Means::Nothing,
            script,
        )
        .unwrap_or_else(|log| panic!("{log}"));
    }
}
