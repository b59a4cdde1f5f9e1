//! Finds the primaries behind an endpoint, again and again. It remembers their peers, so it also finds them after a failover in which
//! the server that the user has named is gone.

use super::client::{Client, Credentials, text_of};
use super::endpoint::{Endpoint, Reached};
use super::identity::{Identity, Mode, Role, SILENCE, is_plain_port, only_primary};
use super::layout::Layout;
use super::location::Address;
use super::nodes::reach_node;
use super::reply::figure;
use super::sentinel::Failover;
use super::{Answer, Result, Trouble};
use crate::complain;
use data::resp::info::field;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// Time limit for asking a replica that has left. It is often dead, and the user's writers may be stopped meanwhile.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(2);

/// Its clones share what it remembers.
#[derive(Clone)]
pub(crate) struct Locator {
    pub(crate) endpoint: Endpoint,
    known: Rc<RefCell<Known>>,
}

/// The servers that earlier connections have learned of, and among which a new primary is looked for after a failover.
#[derive(Clone, Default)]
enum Known {
    #[default]
    Nothing,
    Single {
        /// Set if the primary has taken over from the server that the user has named. That one may return with old data.
        successor: Option<Address>,
        replicas: Vec<Address>,
    },
    /// Only the Sentinels decide which server is the primary.
    Watched,
    Cluster {
        members: Vec<Address>,
    },
}

/// Connections to all primaries.
pub(crate) enum Primaries {
    Single(Client),
    /// Any server passes the commands on to their primaries there, and hides its role.
    PlainPort(Client),
    /// The clients are in the order of the layout.
    Cluster(Layout, Vec<Client>),
}

impl Locator {
    pub(crate) fn new(endpoint: Endpoint) -> Locator {
        Locator {
            endpoint,
            known: Rc::default(),
        }
    }

    fn credentials(&self) -> &Credentials {
        &self.endpoint.credentials
    }

    fn connect_to(&self, address: &Address) -> Result<Reached, String> {
        let mut client = Client::connect_within(address, self.credentials(), SILENCE)?;
        Ok(Reached {
            mode: Mode::of(&mut client)?,
            client: client.with_usual_timeout()?,
            is_named_by_sentinel: false,
        })
    }

    pub(crate) fn connect(&self) -> Result<Primaries> {
        let known = self.known.borrow().clone();
        let first = match &known {
            Known::Single {
                successor: Some(address),
                ..
            } => self.connect_to(address),
            _ => self.endpoint.connect(),
        };
        let found = first
            .map_err(Trouble::Cut)
            .and_then(|reached| self.primaries_of(reached));
        match (found, known) {
            (
                Err(trouble @ (Trouble::Cut(_) | Trouble::Unsettled(_))),
                Known::Cluster { members },
            ) => {
                let mut nodes = members
                    .iter()
                    .filter_map(|address| self.connect_to(address).ok());
                let node = nodes.find(|node| node.mode == Mode::ClusterNode);
                node.map_or(Err(trouble), |node| self.primaries_of(node))
            }
            (
                Err(trouble @ (Trouble::Cut(_) | Trouble::Unsettled(_))),
                Known::Single {
                    successor,
                    replicas,
                },
            ) => {
                let client = self
                    .find_successor(successor.as_ref(), &replicas)
                    .ok_or(trouble)?;
                let address = client.address().clone();
                complain(format_args!(
                    "{address} has taken over from {}",
                    self.endpoint
                ));
                self.known.replace(Known::Single {
                    successor: Some(address),
                    replicas: Vec::new(),
                });
                Ok(Primaries::Single(client))
            }
            (found, _) => found,
        }
    }

    /// The server that the former primary follows now. If that one is gone: the only one of its last replicas that is a primary.
    fn find_successor(&self, former: Option<&Address>, replicas: &[Address]) -> Option<Client> {
        let former = former.map_or_else(
            || self.endpoint.connect(),
            |address| self.connect_to(address),
        );
        let candidates = match former {
            Ok(mut reached) => vec![reached.client.identify().ok()??.primary?],
            Err(_) => replicas.to_vec(),
        };
        let mut primaries = candidates.iter().filter_map(|address| {
            let mut client = self.connect_to(address).ok()?.client;
            (client.identify().ok()??.role == Role::Primary).then_some(client)
        });
        primaries.next().filter(|_| primaries.next().is_none())
    }

    fn primaries_of(&self, reached: Reached) -> Result<Primaries> {
        let mut client = reached.client;
        let address = client.address().clone();
        // Some services call themselves single servers, and still give clients a list of nodes.
        match Layout::read(&mut client, self.credentials())? {
            Answer::Given(layout) => return self.connect_to_owners(layout, &address),
            Answer::Refused(why) if reached.mode != Mode::Single => {
                return Err(Trouble::Final(format!(
                    "{address} is or may be a node of a cluster, but does not show the others: allow this user \
                     `+cluster|slots +cluster|nodes` ({why})"
                )));
            }
            Answer::Refused(_) => {}
        }
        // Dragonfly would take the question for the start of its own replication.
        let is_darter = matches!(client.info("server", "darter_version"), Ok(Some(_)));
        if is_darter && is_plain_port(&mut client)? {
            return Ok(Primaries::PlainPort(client));
        }
        let client = only_primary(client, self.credentials())?;
        let mut known = self.known.borrow_mut();
        if reached.is_named_by_sentinel {
            *known = Known::Watched;
        } else if !matches!(*known, Known::Single { .. }) {
            *known = Known::Single {
                successor: None,
                replicas: Vec::new(),
            };
        }
        Ok(Primaries::Single(client))
    }

    /// `asked` may be a balancer, and the only address that the tool can reach.
    fn connect_to_owners(&self, mut layout: Layout, asked: &Address) -> Result<Primaries> {
        if layout.primaries.is_empty() {
            return Err(Trouble::Unsettled(format!(
                "{asked} knows no owner of any slot"
            )));
        }
        let shows_ids = layout.is_moving.is_some();
        let node_count = layout.primaries.len() + layout.members.len();
        let mut clients = Vec::new();
        for owner in std::mem::take(&mut layout.primaries) {
            let mut client = match owner.id.filter(|_| shows_ids) {
                Some(id) => {
                    let addresses = vec![owner.address.clone(), asked.clone()];
                    reach_node(id, addresses, node_count, self.credentials())?
                }
                None => Client::connect(&owner.address, self.credentials())?,
            };
            // For some seconds, other nodes list a new replica as a primary without slots.
            let is_replica = owner.slots.is_empty()
                && Identity::of(&mut client)?.is_some_and(|server| server.role != Role::Primary);
            if !is_replica {
                layout.primaries.push(owner);
                clients.push(client);
            }
        }
        self.known.replace(Known::Cluster {
            members: layout.members.clone(),
        });
        Ok(Primaries::Cluster(layout, clients))
    }

    /// Fails unless the server at `address` is still the primary, which it may believe for seconds after its replacement. Notes the
    /// replicas that could follow it.
    pub(crate) fn confirm(&self, address: &Address, server: Identity) -> Result<()> {
        if server.role != Role::Primary {
            return Err(Trouble::Unsettled(format!(
                "{address} is a replica: name its primary"
            )));
        }
        match &mut *self.known.borrow_mut() {
            Known::Single { replicas, .. } => {
                let mut absent = replicas.iter().filter(|it| !server.replicas.contains(it));
                if let Some(replica) = absent.find(|it| self.has_branched_off(it, &server)) {
                    return Err(Trouble::Unsettled(format!(
                        "{replica} has left its primary {address}, as in a failover. If that was none, run the tool again"
                    )));
                }
                *replicas = server.replicas;
            }
            Known::Watched => self.confirm_by_sentinels(address)?,
            Known::Nothing | Known::Cluster { .. } => {}
        }
        Ok(())
    }

    /// True if a former replica of `primary`, or the server that it follows now, was promoted.
    fn has_branched_off(&self, replica: &Address, primary: &Identity) -> bool {
        let info = Client::connect_within(replica, self.credentials(), REPLICA_TIMEOUT)
            .and_then(|mut client| text_of(client.ask(&["INFO"])?))
            .unwrap_or_default();
        // A replica that restarts without `replicaof` branches off, too, but that process has never followed a primary.
        figure(&info, "total_net_repl_input_bytes") != Some(0)
            && field(&info, "master_replid2")
                .is_some_and(|id| Some(id) == primary.replication_id.as_deref())
    }

    fn confirm_by_sentinels(&self, address: &Address) -> Result<()> {
        let doubt = match self.endpoint.ask_sentinels() {
            Ok(opinion) if opinion.primary != *address => {
                format!("the Sentinels have replaced {address}")
            }
            Ok(opinion) if opinion.failover == Failover::Begun => {
                format!("the Sentinels are replacing {address}")
            }
            Ok(_) => return Ok(()),
            Err(why) => format!("no Sentinel confirms that {address} is still the primary: {why}"),
        };
        Err(Trouble::Unsettled(doubt))
    }
}
