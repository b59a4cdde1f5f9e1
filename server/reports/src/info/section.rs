//! The sections of INFO and the selection of them by a client.

use super::audience::Audience;
use super::{
    Report, Text, client_stats, clients, commands, cores, cpu, key_sizes, keyspace, memcached,
    memory, modules, persistence, replication, search, sentinel, server, stats, tiering,
};
use engine::command::args::Args;

/// Writes the lines of a section, without its heading.
type Write = fn(&Report, &mut Text);

/// Arguments of INFO that include a section without naming it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Shown {
    /// None, `default`, `all` and `everything`.
    Default,
    /// As `Default`, but with `redis-version 7.2.4` as `ByName`.
    SinceRedis8,
    /// `all` and `everything`.
    All,
    /// Only `everything`.
    Everything,
    /// None of them.
    ByName,
}

/// The arguments that select groups of sections.
const GROUPS: [(&str, Shown); 3] = [
    ("default", Shown::Default),
    ("all", Shown::All),
    ("everything", Shown::Everything),
];

/// The figures that each core has to collect for a report. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// None: the state of the process is enough, so no core has to be asked.
    Nothing,
    /// Counts and sizes.
    Totals,
    /// A sample of the lifetimes of keys.
    Lifetimes,
    /// The statistics of each command and client.
    Commands,
}

/// A section of INFO. Clients select it by its title, in any case.
pub(crate) struct Section {
    pub(super) title: &'static str,
    shown: Shown,
    detail: Detail,
    pub(super) write: Write,
}

const fn section(title: &'static str, shown: Shown, detail: Detail, write: Write) -> Section {
    Section {
        title,
        shown,
        detail,
        write,
    }
}

/// All sections in the order of INFO.
pub(super) const SECTIONS: &[Section] = &[
    section("Server", Shown::Default, Detail::Nothing, server::write),
    section("Clients", Shown::Default, Detail::Totals, clients::write),
    section("Memory", Shown::Default, Detail::Totals, memory::write),
    section("Tiering", Shown::Default, Detail::Totals, tiering::write),
    section(
        "Persistence",
        Shown::Default,
        Detail::Totals,
        persistence::write,
    ),
    section("Stats", Shown::Default, Detail::Lifetimes, stats::write),
    section(
        "Replication",
        Shown::Default,
        Detail::Nothing,
        replication::write,
    ),
    section("CPU", Shown::Default, Detail::Totals, cpu::write),
    section("Modules", Shown::Default, Detail::Nothing, modules::write),
    section(
        "Commandstats",
        Shown::All,
        Detail::Commands,
        commands::write_counts,
    ),
    section(
        "Errorstats",
        Shown::Default,
        Detail::Totals,
        commands::write_errors,
    ),
    section(
        "Latencystats",
        Shown::All,
        Detail::Commands,
        commands::write_latencies,
    ),
    section(
        "Cluster",
        Shown::Default,
        Detail::Nothing,
        |report, text| {
            text.switch(
                "cluster_enabled",
                report.settings.cluster.answers_as_cluster(),
            )
            .gauge("redis_cluster_enabled");
        },
    ),
    section(
        "Keyspace",
        Shown::Default,
        Detail::Lifetimes,
        keyspace::write,
    ),
    section(
        "Keysizes",
        Shown::SinceRedis8,
        Detail::Totals,
        key_sizes::write,
    ),
    section("Memcached", Shown::ByName, Detail::Totals, memcached::write),
    section("Search", Shown::Everything, Detail::Totals, search::write),
    section(
        "Clientstats",
        Shown::Everything,
        Detail::Commands,
        client_stats::write,
    ),
    section("Cores", Shown::Everything, Detail::Totals, cores::write),
];

/// Sections of a Sentinel. `default`, `all` and `everything` select all of them.
pub(super) const SENTINEL_SECTIONS: &[Section] = &[
    section("Server", Shown::Default, Detail::Nothing, server::write),
    section("Clients", Shown::Default, Detail::Totals, clients::write),
    section(
        "Stats",
        Shown::Default,
        Detail::Lifetimes,
        |report, text| {
            stats::write(report, text);
            // Scripts search the section `Sentinel` for the word `status` to find the primary.
            let fails = report.sentinel.iter().any(|it| it.is_save_failing);
            text.line(
                "sentinel_last_save_status",
                if fails { "err" } else { "ok" },
            )
            .gauge("darter_sentinel_last_save_status");
        },
    ),
    section("CPU", Shown::Default, Detail::Totals, cpu::write),
    section("Sentinel", Shown::Default, Detail::Nothing, sentinel::write),
];

/// Sections selected by a client.
pub struct Wanted {
    /// The titles of the sections that it has named.
    titles: Vec<&'static str>,
    /// The widest group of sections that it has named.
    group: Option<Shown>,
    pub(super) audience: Audience,
}

impl Wanted {
    /// Reads the arguments of INFO. Without arguments `default` is selected; unknown names select nothing.
    pub fn read(args: &Args<'_>, audience: Audience) -> Self {
        let (mut titles, mut group) = (Vec::new(), (args.len() == 1).then_some(Shown::Default));
        for name in args.skip(1).iter() {
            let is = |title: &str| name.eq_ignore_ascii_case(title.as_bytes());
            let mut groups = GROUPS.iter().filter(|(word, _)| is(word));
            group = group.max(groups.next().map(|(_, shown)| *shown));
            let mut all = SECTIONS
                .iter()
                .chain(SENTINEL_SECTIONS)
                .map(|section| section.title);
            let title = all.find(|title| is(title));
            let title = title.or(is("module_list").then_some("Modules"));
            titles.extend(title.filter(|title| !titles.contains(title)));
        }
        Wanted {
            titles,
            group,
            audience,
        }
    }

    pub(super) fn holds(&self, section: &Section) -> bool {
        let is_in_group = match section.shown {
            Shown::Default => self.group.is_some(),
            Shown::SinceRedis8 => self.group.is_some() && config::identity::reports_redis_8(),
            Shown::All => matches!(self.group, Some(Shown::All | Shown::Everything)),
            Shown::Everything => self.group == Some(Shown::Everything),
            Shown::ByName => false,
        };
        is_in_group || self.titles.contains(&section.title)
    }

    /// True if section Replication is selected.
    pub fn holds_replication(&self) -> bool {
        self.group.is_some() || self.titles.contains(&"Replication")
    }

    /// The figures that the selected sections need from each core.
    pub fn detail(&self) -> Detail {
        let selected = SECTIONS.iter().filter(|section| self.holds(section));
        let details = selected.map(|section| section.detail);
        details.max().unwrap_or(Detail::Nothing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn titles(line: &str) -> Vec<&'static str> {
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let wanted = Wanted::read(&words.as_args(), Audience::Info);
        SECTIONS
            .iter()
            .filter(|section| wanted.holds(section))
            .map(|section| section.title)
            .collect()
    }

    #[test]
    fn sections_are_chosen_by_name_or_group() {
        assert_eq!(titles("info").len(), 13);
        assert_eq!(titles("info"), titles("info DEFAULT"));
        assert_eq!(titles("info all").len(), 15);
        assert_eq!(titles("info everything").len(), 18);
        assert_eq!(titles("info keyspace CPU nope"), ["CPU", "Keyspace"]);
        assert_eq!(titles("info default cores").len(), 14);
        assert!(titles("info nope").is_empty());
    }

    #[test]
    fn the_dearest_section_decides_what_cores_collect() {
        let detail = |line: &str| {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            Wanted::read(&words.as_args(), Audience::Info).detail()
        };
        assert_eq!(detail("info server replication"), Detail::Nothing);
        assert_eq!(detail("info replication memory"), Detail::Totals);
        assert_eq!(detail("info"), Detail::Lifetimes);
        assert_eq!(detail("info all"), Detail::Commands);
    }
}
