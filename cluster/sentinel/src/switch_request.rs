//! `SENTINEL FAILOVER`, until it gets its reply.
//!
//! A replica is listed before it has reported, and every change of role ends all connections to it. A script that requests a switch
//! at such a moment would get NOGOODSLAVE for a healthy group, so the request waits briefly for the missing reports.

use data::resp::value::Value;
use data::time::SteadyMillis;

use super::Sentinel;
use super::action::{Action, Level};
use super::address::Address;
use super::choice::Obstacle;
use super::event::ClientId;
use super::failover::Purpose;
use super::server::Server;

/// Longest time for which a request waits for reports, in milliseconds. It covers two attempts to connect.
const REPORT_TIMEOUT: i64 = 2500;

/// A `SENTINEL FAILOVER` that has no reply yet.
#[derive(Debug)]
pub(super) struct SwitchRequest {
    client: ClientId,
    group: Vec<u8>,
    /// The primary at the time of the request.
    primary: Address,
    since: SteadyMillis,
}

impl Sentinel {
    /// Handles `SENTINEL FAILOVER`. None if the reply follows later.
    pub(super) fn request_switch(&mut self, client: ClientId, group: &[u8]) -> Option<Value> {
        let primary = match self.group(group) {
            Ok(group) => group.current_address().clone(),
            Err(error) => return Some(error),
        };
        self.start_or_postpone(SwitchRequest {
            client,
            group: group.to_vec(),
            primary,
            since: self.cx.now,
        })
    }

    /// Repeats the requests that wait for reports.
    pub(super) fn retry_switch_requests(&mut self) {
        for request in std::mem::take(&mut self.switch_requests) {
            let client = request.client;
            if let Some(reply) = self.start_or_postpone(request) {
                self.cx.out.push(Action::Reply { client, reply });
            }
        }
    }

    fn start_or_postpone(&mut self, request: SwitchRequest) -> Option<Value> {
        let name = match self.group(&request.group) {
            Ok(group) => group.name.clone(),
            Err(error) => return Some(error),
        };
        let cx = &mut self.cx;
        let group = self.groups.get_mut(&name)?;
        // Another switch has done the work meanwhile. A second one could return the role to the server that should lose it.
        if !group.current_address().is(&request.primary) {
            return Some(Value::status("OK"));
        }
        if group.failover.is_some() {
            return Some(Value::error("INPROG Failover already in progress"));
        }
        if let Err(obstacles) = group.best_replica(Purpose::Forced, cx) {
            let is_unreported =
                |obstacle| matches!(obstacle, Obstacle::Disconnected | Obstacle::NoInfo);
            // While the primary is down, replicas report each second. An operator may just have changed one.
            let is_older = |one: &Server| one.info.as_ref().is_some_and(|it| it.at < request.since);
            let mut replicas = group.replicas.iter().filter(|one| !one.down.is_down);
            let lacks_reports = obstacles.iter().any(|(_, one)| is_unreported(*one))
                || group.primary.down.is_down && replicas.any(is_older)
                || group.primary.info.is_none() && !group.primary.down.is_down;
            if lacks_reports && cx.age(request.since) < REPORT_TIMEOUT {
                self.switch_requests.push(request);
                return None;
            }
            group.log_obstacles(&obstacles, cx);
            return Some(Value::error("NOGOODSLAVE No suitable replica to promote"));
        }
        if cx.saves.is_failing() {
            let line = "ERR Failed to save config file. Check server logs.";
            return Some(Value::error(line));
        }
        let line = format!("A client requested a failover of {name}");
        cx.log_about(&group.primary.address, Level::Notice, line);
        group.start_failover(Purpose::Forced, cx);
        Some(Value::status("OK"))
    }
}
