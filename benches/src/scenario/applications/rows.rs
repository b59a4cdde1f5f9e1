//! The loads of remote clients.

use crate::Failure;
use crate::job_queue::Program;
use crate::memtier::Memtier;
use crate::running::Running;
use crate::template::Template;

/// A load, which is a row of a table.
pub(super) struct Row {
    /// Name on the command line.
    pub(super) name: &'static str,
    /// Description in tables.
    pub(super) title: &'static str,
    pub(super) work: Work,
}

pub(super) enum Work {
    /// Commands from the client of this crate. Each command is a request.
    Commands(Commands),
    /// A real job queue. Each job is a request.
    Jobs(Program),
    /// memtier_benchmark with pipelines of this length.
    Memtier(usize),
}

impl Work {
    /// Name and version of the program that does the work, unless it is this one. Fails if that is not installed.
    pub(super) fn installed(&self) -> Result<Option<String>, Failure> {
        match self {
            Work::Commands(_) => Ok(None),
            Work::Jobs(program) => program.installed().map(Some),
            Work::Memtier(_) => Memtier::installed().map(Some),
        }
    }
}

/// Commands that all connections repeat.
pub(super) struct Commands {
    /// `__rand_int__` stands for the number of a key, `KEY` and `VALUE` for those of [`Needs::Values`], and `SHA` for the
    /// digest of the script.
    lines: &'static [&'static str],
    pipeline: usize,
    /// Largest number of keys of each name.
    keys: u64,
    needs: Needs,
}

/// What a server must hold for a load.
enum Needs {
    Nothing,
    /// A string of this length for each key.
    Values(usize),
    Script(&'static str),
    /// This number of subscribers of the channel `news`.
    Subscribers(usize),
}

impl Commands {
    /// Gives `server` what the commands need, and encodes them for at most `keys` keys.
    pub(super) fn prepare(&self, server: &Running, keys: u64) -> Result<Template, Failure> {
        let (mut client, keys) = (server.connect()?, keys.min(self.keys));
        let (mut value, mut digest) = (String::new(), String::new());
        match self.needs {
            Needs::Nothing => {}
            Needs::Subscribers(count) => super::subscribers::start(server, "news", count)?,
            Needs::Values(length) => {
                value = "x".repeat(length);
                client.load(keys, value.as_bytes())?;
            }
            Needs::Script(text) => {
                digest = String::from_utf8(client.ask(&[b"SCRIPT", b"LOAD", text.as_bytes()])?)?;
            }
        }
        let word = |word| match word {
            "KEY" => "key:__rand_int__",
            "VALUE" => value.as_str(),
            "SHA" => digest.as_str(),
            _ => word,
        };
        let lines = self.lines.iter();
        let commands: Vec<Vec<&str>> = lines
            .map(|line| line.split(' ').map(word).collect())
            .collect();
        Ok(Template::repeating(&commands, self.pipeline, keys))
    }
}

const fn get_and_set(pipeline: usize, keys: u64, value: usize) -> Work {
    Work::Commands(Commands {
        lines: &["GET KEY", "SET KEY VALUE"],
        pipeline,
        keys,
        needs: Needs::Values(value),
    })
}

const LIMITER: &str = "
    local count = redis.call('INCR', KEYS[1])
    redis.call('PEXPIRE', KEYS[1], ARGV[1], 'NX')
    return {count, redis.call('PTTL', KEYS[1])}";

const ORDER: &str = "
    local order, customer = 'order:' .. ARGV[1], 'customer:' .. ARGV[2]
    local sold = redis.call('INCR', KEYS[1])
    redis.call('HSET', KEYS[2], 'order', ARGV[1])
    redis.call('ZADD', KEYS[3], sold, 'sold')
    redis.call('HSET', order, 'customer', ARGV[2], 'number', sold)
    redis.call('EXPIRE', order, 3600)
    return redis.call('HINCRBY', customer, 'orders', 1)";

const JOBS: &str = "
    local id = redis.call('INCR', KEYS[1])
    redis.call('HSET', 'job:' .. id, 'data', ARGV[1])
    redis.call('LPUSH', KEYS[2], id)
    local next = redis.call('RPOP', KEYS[2])
    redis.call('ZADD', KEYS[3], id, next % 1000)
    redis.call('DEL', 'job:' .. (id - 1000))
    return next";

/// The loop takes about 250 us on an AMD EPYC of 2022.
const COMPUTATION: &str = "
    local sum = 0
    for step = 1, 24000 do sum = sum + step % 7 end
    return redis.call('INCRBY', KEYS[1], sum)";

const POP: &str = "BRPOP queue:critical queue:default queue:low 2";

const BULLMQ_VERSION: &[&str] = &[
    "node",
    "--print",
    "'BullMQ ' + require('bullmq/package.json').version",
];

pub(super) const BULLMQ: Program = Program {
    command: &["node", "bullmq.mjs", "jobs"],
    version: BULLMQ_VERSION,
};

pub(super) const GET_LOOP: Commands = Commands {
    lines: &["GET KEY"],
    pipeline: 1,
    keys: 10_000,
    needs: Needs::Values(32),
};

pub(super) const APPLICATIONS: &[Row] = &[
    Row {
        name: "getset",
        title: "GET and SET, no pipelines",
        work: get_and_set(1, 100_000, 32),
    },
    Row {
        name: "getset16",
        title: "GET and SET, pipelines of 16",
        work: get_and_set(16, 100_000, 32),
    },
    Row {
        name: "large",
        title: "GET and SET of 100 KB",
        work: get_and_set(1, 500, 100_000),
    },
    Row {
        name: "limiter",
        title: "rate limiter, pipelines of 16",
        work: Work::Commands(Commands {
            lines: &["EVALSHA SHA 1 limit:__rand_int__ 60000"],
            pipeline: 16,
            keys: 10_000,
            needs: Needs::Script(LIMITER),
        }),
    },
    Row {
        name: "script",
        title: "script on five random keys",
        work: Work::Commands(Commands {
            lines: &[
                "EVALSHA SHA 3 sold:__rand_int__ cart:__rand_int__ rank:__rand_int__ __rand_int__ __rand_int__",
            ],
            pipeline: 1,
            keys: 10_000,
            needs: Needs::Script(ORDER),
        }),
    },
    Row {
        name: "script-hot",
        title: "script on the five keys of one queue",
        work: Work::Commands(Commands {
            lines: &["EVALSHA SHA 3 jobs:id jobs:waiting jobs:done __rand_int__"],
            pipeline: 1,
            keys: 10_000,
            needs: Needs::Script(JOBS),
        }),
    },
    Row {
        name: "queue",
        title: "MULTI, SADD, LPUSH, EXEC, BRPOP",
        // Each pop follows a push, so it finds a job.
        work: Work::Commands(Commands {
            lines: &[
                "MULTI",
                "SADD queues critical",
                "LPUSH queue:critical job:__rand_int__",
                "EXEC",
                POP,
                "MULTI",
                "SADD queues default",
                "LPUSH queue:default job:__rand_int__",
                "EXEC",
                POP,
                "MULTI",
                "SADD queues low",
                "LPUSH queue:low job:__rand_int__",
                "EXEC",
                POP,
            ],
            pipeline: 5,
            keys: 100_000,
            needs: Needs::Nothing,
        }),
    },
    Row {
        name: "bullmq",
        title: "BullMQ, a job",
        work: Work::Jobs(BULLMQ),
    },
    Row {
        name: "bullmq-tag",
        title: "BullMQ with a hash tag, a job",
        work: Work::Jobs(Program {
            command: &["node", "bullmq.mjs", "{jobs}"],
            version: BULLMQ_VERSION,
        }),
    },
    Row {
        name: "sidekiq",
        title: "Sidekiq, a job",
        work: Work::Jobs(Program {
            command: &sidekiq("10"),
            version: SIDEKIQ_VERSION,
        }),
    },
    CELERY,
    Row {
        name: "rq",
        title: "RQ, a job",
        work: Work::Jobs(Program {
            command: &["venv/bin/python", "-B", "rq_jobs.py", "2"],
            version: RQ_VERSION,
        }),
    },
];

/// The job queues with only one connection that waits for jobs, as a replay needs.
pub(super) const RECORDED: &[Row] = &[
    Row {
        name: "bullmq",
        title: "BullMQ, a job",
        work: Work::Jobs(Program {
            command: &["node", "bullmq.mjs", "jobs", "1"],
            version: BULLMQ_VERSION,
        }),
    },
    Row {
        name: "sidekiq",
        title: "Sidekiq, a job",
        work: Work::Jobs(Program {
            command: &sidekiq("1"),
            version: SIDEKIQ_VERSION,
        }),
    },
    CELERY,
    Row {
        name: "rq",
        title: "RQ, a job",
        work: Work::Jobs(Program {
            command: &["venv/bin/python", "-B", "rq_jobs.py", "1"],
            version: RQ_VERSION,
        }),
    },
];

const CELERY: Row = Row {
    name: "celery",
    title: "Celery, a job",
    work: Work::Jobs(Program {
        command: &["venv/bin/python", "-B", "celery_jobs.py"],
        version: &[
            "venv/bin/python",
            "-c",
            "import celery; print('Celery', celery.__version__)",
        ],
    }),
};

const RQ_VERSION: &[&str] = &[
    "venv/bin/python",
    "-c",
    "import rq; print('RQ', rq.VERSION)",
];
const SIDEKIQ_VERSION: &[&str] = &["sidekiq", "--version"];

const fn sidekiq(threads: &'static str) -> [&'static str; 8] {
    [
        "sidekiq",
        "--require",
        "./sidekiq_jobs.rb",
        "--concurrency",
        threads,
        "--queue=critical",
        "--queue=default",
        "--queue=low",
    ]
}

const fn publish(pipeline: usize, subscribers: usize) -> Work {
    Work::Commands(Commands {
        lines: &["PUBLISH news __rand_int__"],
        pipeline,
        keys: 100_000,
        needs: Needs::Subscribers(subscribers),
    })
}

pub(super) const MESSAGES: &[Row] = &[
    Row {
        name: "publish",
        title: "PUBLISH to one subscriber",
        work: publish(1, 1),
    },
    Row {
        name: "publish16",
        title: "the same, pipelines of 16",
        work: publish(16, 1),
    },
    Row {
        name: "fanout",
        title: "PUBLISH to 100 subscribers",
        work: publish(1, 100),
    },
    Row {
        name: "announce",
        title: "MULTI, SETEX, PUBLISH, EXEC",
        work: Work::Commands(Commands {
            lines: &[
                "MULTI",
                "SETEX KEY 3600 done",
                "PUBLISH news __rand_int__",
                "EXEC",
            ],
            pipeline: 4,
            keys: 100_000,
            needs: Needs::Subscribers(1),
        }),
    },
];

/// Loads that cost the server much more than the client.
pub(super) const SCALING: &[Row] = &[
    Row {
        name: "compute",
        title: "script that computes on a random key",
        work: Work::Commands(Commands {
            lines: &["EVALSHA SHA 1 sum:__rand_int__"],
            pipeline: 1,
            keys: 10_000,
            needs: Needs::Script(COMPUTATION),
        }),
    },
    Row {
        name: "get128",
        title: "GET, pipelines of 128",
        work: Work::Commands(Commands {
            lines: &["GET KEY"],
            pipeline: 128,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
];

pub(super) const MEMTIER: &[Row] = &[
    Row {
        name: "memtier",
        title: "memtier_benchmark, no pipelines",
        work: Work::Memtier(1),
    },
    Row {
        name: "memtier16",
        title: "memtier_benchmark, pipelines of 16",
        work: Work::Memtier(16),
    },
];

/// Commands whose parts run on several shards at once.
pub(super) const SEVERAL_KEYS: &[Row] = &[
    Row {
        name: "mget",
        title: "MGET of ten keys, pipelines of 16",
        work: Work::Commands(Commands {
            lines: &["MGET KEY KEY KEY KEY KEY KEY KEY KEY KEY KEY"],
            pipeline: 16,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "mset",
        title: "MSET of ten keys, pipelines of 16",
        work: Work::Commands(Commands {
            lines: &[
                "MSET KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE KEY VALUE",
            ],
            pipeline: 16,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
];

/// GET would reply with a null for an evicted key, which the client takes for a failure.
const fn read_and_write(pipeline: usize) -> Work {
    Work::Commands(Commands {
        lines: &["GETRANGE KEY 0 -1", "SET KEY VALUE"],
        pipeline,
        keys: 100_000,
        needs: Needs::Values(32),
    })
}

/// The loads that are counted with each of the [settings](super::settings).
pub(super) const SETTINGS: &[Row] = &[
    Row {
        name: "settings",
        title: "GETRANGE and SET, no pipelines",
        work: read_and_write(1),
    },
    Row {
        name: "settings16",
        title: "GETRANGE and SET, pipelines of 16",
        work: read_and_write(16),
    },
];

pub(super) const SET_16: Work = Work::Commands(Commands {
    lines: &["SET KEY VALUE"],
    pipeline: 16,
    keys: 100_000,
    needs: Needs::Values(32),
});

const COMPUTED: &str =
    "redis.call('INCR', 'a' .. ARGV[1]) return redis.call('INCR', 'b' .. ARGV[1])";
const DECLARED: &str = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1";

/// A command of each kind that needs other work on several shards than on one.
pub(super) const KINDS: &[Row] = &[
    Row {
        name: "set16",
        title: "SET, pipelines of 16",
        work: SET_16,
    },
    Row {
        name: "mget1",
        title: "MGET of ten keys",
        work: Work::Commands(Commands {
            lines: &["MGET KEY KEY KEY KEY KEY KEY KEY KEY KEY KEY"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "computed",
        title: "script with two computed keys",
        work: Work::Commands(Commands {
            lines: &["EVALSHA SHA 0 __rand_int__"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Script(COMPUTED),
        }),
    },
    Row {
        name: "declared",
        title: "script with three declared keys",
        work: Work::Commands(Commands {
            lines: &["EVALSHA SHA 3 a__rand_int__ b__rand_int__ c__rand_int__"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Script(DECLARED),
        }),
    },
    Row {
        name: "exec",
        title: "MULTI with COPY and EXPIRE",
        work: Work::Commands(Commands {
            lines: &[
                "MULTI",
                "COPY KEY copy:__rand_int__ REPLACE",
                "EXPIRE KEY 1000",
                "EXEC",
            ],
            pipeline: 4,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "scan",
        title: "SCAN",
        work: Work::Commands(Commands {
            lines: &["SCAN 0"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "dbsize",
        title: "DBSIZE",
        work: Work::Commands(Commands {
            lines: &["DBSIZE"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "info",
        title: "INFO",
        work: Work::Commands(Commands {
            lines: &["INFO"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Values(32),
        }),
    },
    Row {
        name: "config",
        title: "CONFIG SET",
        work: Work::Commands(Commands {
            lines: &["CONFIG SET timeout 0"],
            pipeline: 1,
            keys: 100_000,
            needs: Needs::Nothing,
        }),
    },
];
