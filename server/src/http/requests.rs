//! Collects the figures for which the HTTP thread has asked core 0.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::info::collect::{core_metrics, info_report};
use acl::log::Reason;
use bus::emulated;
use bus::exchange::ToBus;
use engine::order::ShardId;
use reports::http::{Answer, Answers, CoreReading, Exchange, Figures, Readings};
use reports::info::metrics::Metrics;
use reports::info::section::Detail;
use runtime::net::PeerAddr;

/// Passes a new configuration to the HTTP thread, if there is one.
pub(crate) fn configure(context: &CoreContext) {
    if let Some(exchange) = context.process.http.get() {
        exchange.configure(context.settings.clone());
    }
}

/// Begins to collect the requested figures.
#[inline]
pub(super) fn serve_requests(core: &mut ServerCore) {
    if let Some(exchange) = core.context.process.http.get()
        && core.context.me() == ShardId(0)
        && exchange.has_requests()
    {
        collect(&exchange.clone(), &mut core.context);
    }
}

#[cold]
fn collect(exchange: &Exchange, context: &mut CoreContext) {
    let is_requested = exchange.take_requests();
    let denied = exchange.take_denied_logins();
    context.statistics.denied(Reason::Auth, denied);
    if is_requested(Figures::Report) {
        let answers = exchange.answers.clone();
        context.ask_each(
            |core| core_metrics(core, Detail::Commands),
            move |core, cores| send_report(core, cores, answers),
        );
    }
    let is_end = is_requested(Figures::TrafficEnd);
    if is_end || is_requested(Figures::Traffic) {
        let answers = exchange.answers.clone();
        context.ask_each(
            move |core| {
                if is_end {
                    core.monitoring.end_analysis(&mut core.context)
                } else {
                    core.monitoring.begin_analysis(&mut core.context)
                }
            },
            move |_, cores| answers.send(Answer::Traffic(cores)),
        );
    }
    if is_requested(Figures::Readings) {
        let answers = exchange.answers.clone();
        context.ask_each(
            |core| {
                let waits = super::waits::of_core(core);
                let context = &mut core.context;
                core.balance.meter.read_times(context);
                CoreReading::new(context.engine.shard_ref(), &context.statistics, waits)
            },
            move |core, cores| {
                let process = &core.context.process;
                answers.send(Answer::Readings(Readings {
                    cores,
                    totals: process.balance.totals(),
                    used_memory: process.used_memory(),
                }));
            },
        );
    }
}

fn send_report(core: &ServerCore, cores: Vec<Metrics>, answers: Answers) {
    let CoreContext {
        process, settings, ..
    } = &core.context;
    let report = Box::new(info_report(core, cores));
    answers.send(Answer::Report(report));
    if let Some(bus) = &process.cluster {
        let send = move |overview| answers.send_cluster(overview);
        bus.tell_bus(ToBus::Inspect(Box::new(send)));
    } else if settings.cluster.answers_as_cluster() {
        let local = PeerAddr::Inet(([127, 0, 0, 1], 0).into());
        let offset = process.replication.history().offset();
        let description = emulated::describe(&process.instance.run_id, offset.0, settings, &local);
        answers.send_cluster(description.overview);
    }
}
