//! The documented arguments of the commands with many options. Their parser is `engine/series/src/options.rs`.

use super::{FROM, KEY, TO};
use crate::notation::{block, double, flag, integer, one_of, option, text};
use engine::command::common_arguments::COUNT;
use engine::command::spec::Argument;

const RETENTION: Argument = option("RETENTION", integer("milliseconds"));
const ENCODING: Argument = option("ENCODING", text("encoding"));
const CHUNK_SIZE: Argument = option("CHUNK_SIZE", integer("bytes"));
const POLICY: Argument = option("DUPLICATE_POLICY", text("policy"));
const IGNORE: Argument = option(
    "IGNORE",
    block("ignore", &[integer("milliseconds"), double("difference")]),
);
const LABELS: Argument = option(
    "LABELS",
    block("labels", &[text("label"), text("value")]).multiple(),
);

pub(super) const CREATE: &[Argument] =
    &[KEY, RETENTION, ENCODING, CHUNK_SIZE, POLICY, IGNORE, LABELS];

pub(super) const ALTER: &[Argument] = &[KEY, RETENTION, CHUNK_SIZE, POLICY, IGNORE, LABELS];

pub(super) const ADD: &[Argument] = &[
    KEY,
    text("timestamp"),
    double("value"),
    option("ON_DUPLICATE", text("sample-policy")),
    RETENTION,
    ENCODING,
    CHUNK_SIZE,
    POLICY,
    IGNORE,
    LABELS,
];

/// TS.INCRBY and TS.DECRBY.
pub(super) const INCREMENT: &[Argument] = &[
    KEY,
    double("value"),
    option("TIMESTAMP", text("timestamp")),
    RETENTION,
    ENCODING,
    CHUNK_SIZE,
    POLICY,
    IGNORE,
    LABELS,
];

const LATEST: Argument = flag("latest", "LATEST");
const BY_TIME: Argument = option("FILTER_BY_TS", integer("timestamp").multiple());
const BY_VALUE: Argument = option(
    "FILTER_BY_VALUE",
    block("values", &[double("min"), double("max")]),
);
const BUCKETS: &[Argument] = &[
    option("ALIGN", text("alignment")),
    text("aggregator").token("AGGREGATION"),
    integer("bucketDuration"),
    option("BUCKETTIMESTAMP", text("position")),
    flag("empty", "EMPTY"),
];
const AGGREGATION: Argument = block("aggregation", BUCKETS).optional();

/// TS.RANGE and TS.REVRANGE.
pub(super) const RANGE: &[Argument] =
    &[KEY, FROM, TO, LATEST, BY_TIME, BY_VALUE, COUNT, AGGREGATION];

const LABEL_CHOICES: &[Argument] = &[
    Argument::word("withlabels", "WITHLABELS"),
    text("label").token("SELECTED_LABELS").multiple(),
];
const SHOWN_LABELS: Argument = one_of("labels", LABEL_CHOICES).optional();
const GROUPING: &[Argument] = &[
    text("label").token("GROUPBY"),
    text("reducer").token("REDUCE"),
];
pub(super) const CONDITIONS: Argument = text("filterExpr").multiple();

pub(super) const MGET: &[Argument] = &[LATEST, SHOWN_LABELS, CONDITIONS.token("FILTER")];

/// TS.MRANGE and TS.MREVRANGE.
pub(super) const MRANGE: &[Argument] = &[
    FROM,
    TO,
    LATEST,
    BY_TIME,
    BY_VALUE,
    SHOWN_LABELS,
    COUNT,
    AGGREGATION,
    flag("excludeempty", "EXCLUDEEMPTY"),
    CONDITIONS.token("FILTER"),
    block("grouping", GROUPING).optional(),
];
