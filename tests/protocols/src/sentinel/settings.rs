//! Settings of a run: sizes of the groups, times, and properties of the servers. Times are in milliseconds.

use data::random::Random;

/// Which state machine a Sentinel runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Ours.
    Ours,
    /// The model of Redis's Sentinel.
    Redis,
}

/// Settings of a run.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) groups: usize,
    /// Servers of each group.
    pub(super) servers: usize,
    pub(super) sentinels: Vec<Kind>,
    pub(super) quorum: usize,
    pub(super) down_after: i64,
    pub(super) failover_timeout: i64,
    pub(super) parallel_syncs: usize,
    /// The last replica of a group has priority 0, so it must never be promoted.
    pub(super) has_reserve: bool,
    /// Delay of each message, and the number of values of the random part.
    pub(super) latency: i64,
    pub(super) jitter: u64,
    /// Messages, files and SLAVEOF contain host names.
    pub(super) has_names: bool,
    /// The files of the Sentinels list all replicas and Sentinels from the beginning.
    pub(super) knows_all: bool,
    /// CONFIG REWRITE works, so a server restarts in its last role.
    pub(super) rewrites: bool,
    /// Servers know FAILOVER.
    pub(super) hands_over: bool,
    /// Longest time for loading a snapshot.
    pub(super) loading: u64,
    /// Longest usual time for writing a Sentinel's file.
    pub(super) saving: u64,
    /// Number of replicas that a client asks for with WAIT after each write. The model has one reply for both commands.
    pub(super) awaited_replicas: usize,
    /// Time between two writes of a client.
    pub(super) writes_every: i64,
    /// All disturbances are planned switches.
    pub(super) is_peaceful: bool,
}

impl Settings {
    /// Draws the settings of a run.
    pub(super) fn draw(dice: &mut Random) -> Settings {
        let count = [3, 3, 3, 3, 3, 2, 4, 5][dice.below(8) as usize];
        let majority = count / 2 + 1;
        let mut one_of = |choices: &[i64]| choices[dice.below(choices.len() as u64) as usize];
        // 0: only ours, 1: one of Redis's, 2: one of ours, 3: only Redis's.
        let mixture = one_of(&[0, 0, 0, 0, 0, 0, 1, 1, 2, 3]);
        let sentinels = (0..count).map(|number| {
            let is_ours = match mixture {
                0 => true,
                1 => number != 0,
                2 => number == 0,
                _ => false,
            };
            if is_ours { Kind::Ours } else { Kind::Redis }
        });
        let sentinels = sentinels.collect();
        let has_names = mixture == 0 && one_of(&[0, 0, 0, 1]) == 1;
        let is_peaceful = one_of(&[0, 0, 0, 0, 0, 0, 0, 1]) == 1;
        let servers = one_of(&[2, 3, 3, 3, 4]) as usize;
        Settings {
            groups: one_of(&[1, 1, 1, 1, 1, 1, 1, 2]) as usize,
            servers,
            has_reserve: servers > 2 && one_of(&[0, 0, 0, 0, 1]) == 1,
            sentinels,
            quorum: [majority, majority, majority, 1, count][one_of(&[0, 1, 2, 3, 4]) as usize],
            down_after: one_of(&[500, 2000, 2000, 3000]),
            failover_timeout: one_of(&[3000, 6000, 10_000]),
            parallel_syncs: one_of(&[1, 1, 2]) as usize,
            latency: one_of(&[0, 1, 1, 20]),
            jitter: one_of(&[1, 3, 10, 100]) as u64,
            has_names,
            knows_all: one_of(&[0, 1, 1]) == 1,
            rewrites: one_of(&[0, 1, 1, 1]) == 1,
            hands_over: one_of(&[0, 1, 1, 1]) == 1 || is_peaceful,
            loading: one_of(&[1, 100, 3000]) as u64,
            saving: one_of(&[1, 10, 300]) as u64,
            awaited_replicas: one_of(&[0, 0, 0, 1]) as usize,
            writes_every: one_of(&[100, 300, 1000]),
            is_peaceful,
        }
    }

    /// Number of processes: servers, Sentinels, and one client for each group.
    pub(super) fn processes(&self) -> usize {
        self.first_client() + self.groups
    }

    pub(super) fn first_sentinel(&self) -> usize {
        self.groups * self.servers
    }

    pub(super) fn first_client(&self) -> usize {
        self.first_sentinel() + self.sentinels.len()
    }

    /// Process of a group's server.
    pub(super) fn server(&self, group: usize, number: usize) -> usize {
        group * self.servers + number
    }

    /// Usual priority of a server.
    pub(super) fn priority(&self, node: usize) -> u32 {
        let is_last = node % self.servers == self.servers - 1;
        if self.has_reserve && is_last { 0 } else { 100 }
    }

    /// True if all Sentinels are ours.
    pub(super) fn is_ours_only(&self) -> bool {
        self.sentinels.iter().all(|kind| *kind == Kind::Ours)
    }
}
