//! Cost of `replicas-before-reply 1`: writes to a primary with two replicas, with and without that parameter.

use std::time::Instant;

use super::replication::{AT_ONCE, follow, wait};
use super::{CONNECTIONS, Plan};
use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::redis_benchmark::Test;
use crate::running::Running;
use crate::table::{Table, figure};

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let title = format!(
        "members: SET over {CONNECTIONS} connections, a primary and two replicas with one shard each, everything on processors 0 \
         and 1; ratios refer to the last server"
    );
    let columns = ["pipeline", "server", "req/s", "p50", "CPU us/req", "rate x"];
    let mut table = Table::new(&title, &columns);
    let mut groups = Vec::new();
    for contestant in &plan.contestants {
        if contestant.has_shards() {
            let mut member = contestant.with(&["--replicas-before-reply", "1"]);
            member.name += ", replicas-before-reply 1";
            groups.push(start(&member, true)?);
        }
        groups.push(start(contestant, false)?);
    }
    let primaries: Vec<&Running> = groups.iter().map(|group| &group[0]).collect();
    for pipeline in plan.pipelines(&[1, 16]) {
        let measured = plan.measure(&primaries, &plan.load(Test::Set, pipeline))?;
        let base = measured.last().map_or(f64::NAN, |last| last.seen.rate);
        for (primary, measured) in primaries.iter().zip(measured) {
            let seen = measured.seen;
            let mut row = vec![pipeline.to_string(), primary.name.clone()];
            row.extend([seen.rate, seen.p50, measured.cpu, seen.rate / base].map(figure));
            table.row(row);
        }
    }
    Ok(table)
}

/// Starts a primary, which comes first, and its replicas.
fn start(contestant: &Contestant, are_members: bool) -> Result<Vec<Running>, Failure> {
    let start = |_| Running::start(&contestant.with(&AT_ONCE), 1, &Processors::first(2));
    let group = (0..3).map(start).collect::<Result<Vec<_>, _>>()?;
    for replica in &group[1..] {
        follow(replica, &group[0])?;
    }
    let mut primary = group[0].connect()?;
    wait(&group[0], Instant::now(), || {
        Ok(!are_members || primary.info("replication", "member_replicas") == Some(2))
    })?;
    Ok(group)
}
