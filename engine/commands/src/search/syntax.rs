//! The documented arguments of the commands with many options. Their parsers are in `engine/search/src/schema/syntax.rs` and
//! `engine/search/src/plan/`. Options that are refused or have no effect are left out.

use super::INDEX;
use crate::notation::{block, double, flag, integer, one_of, option, text};
use engine::command::common_arguments::{COUNT, LIMIT, ORDER};
use engine::command::spec::Argument;

/// The number of words in the list that follows.
const NARGS: Argument = integer("nargs");
const QUERY: Argument = text("query");
const FIELD: Argument = text("field");
const FIELDS: Argument = block("fields", &[NARGS, FIELD.multiple()]);
const ALIAS: Argument = option("AS", text("name"));
const NAMED_FIELDS: Argument = block(
    "named-fields",
    &[NARGS, block("named-field", &[FIELD, ALIAS]).multiple()],
);
const PAIRS: Argument = block("pair", &[text("name"), text("value")]).multiple();
const LANGUAGE: Argument = option("LANGUAGE", text("language"));
const SCORER: Argument = option("SCORER", text("scorer"));
const PARAMS: Argument = option("PARAMS", block("params", &[NARGS, PAIRS]));
const TIMEOUT: Argument = option("TIMEOUT", integer("milliseconds"));
const DIALECT: Argument = option("DIALECT", integer("dialect"));
const VERBATIM: Argument = flag("verbatim", "VERBATIM");
const SCORE_NAME: Argument = option("YIELD_SCORE_AS", text("name"));
pub(super) const SKIPINITIALSCAN: Argument = flag("skipinitialscan", "SKIPINITIALSCAN");

const TEXT_OPTIONS: &[Argument] = &[
    option("WEIGHT", double("weight")),
    flag("nostem", "NOSTEM"),
    option("PHONETIC", text("matcher")),
];
const TAG_OPTIONS: &[Argument] = &[
    option("SEPARATOR", text("separator")),
    flag("casesensitive", "CASESENSITIVE"),
];
const ALGORITHMS: &[Argument] = &[
    Argument::word("flat", "FLAT"),
    Argument::word("hnsw", "HNSW"),
    Argument::word("svs-vamana", "SVS-VAMANA"),
];
const FIELD_TYPES: &[Argument] = &[
    block("text", TEXT_OPTIONS).token("TEXT"),
    block("tag", TAG_OPTIONS).token("TAG"),
    Argument::word("numeric", "NUMERIC"),
    Argument::word("geo", "GEO"),
    block("vector", &[one_of("algorithm", ALGORITHMS), NARGS, PAIRS]).token("VECTOR"),
];
const FIELD_DEFINITION: &[Argument] = &[
    FIELD,
    ALIAS,
    one_of("field-type", FIELD_TYPES),
    flag("withsuffixtrie", "WITHSUFFIXTRIE"),
    flag("indexempty", "INDEXEMPTY"),
    flag("indexmissing", "INDEXMISSING"),
    flag("sortable", "SORTABLE"),
    flag("unf", "UNF"),
    flag("noindex", "NOINDEX"),
];
const SCHEMA: Argument = block("definition", FIELD_DEFINITION).multiple();
const KEY_TYPES: &[Argument] = &[
    Argument::word("hash", "HASH"),
    Argument::word("json", "JSON"),
];

pub(super) const CREATE: &[Argument] = &[
    INDEX,
    option("ON", one_of("key-type", KEY_TYPES)),
    option(
        "PREFIX",
        block("prefixes", &[NARGS, text("prefix").multiple()]),
    ),
    option("FILTER", text("expression")),
    LANGUAGE,
    option("LANGUAGE_FIELD", text("language-field")),
    option("SCORE", double("score")),
    option("SCORE_FIELD", text("score-field")),
    option("PAYLOAD_FIELD", text("payload-field")),
    option(
        "STOPWORDS",
        block("stopwords", &[NARGS, text("word").optional().multiple()]),
    ),
    option("TEMPORARY", integer("seconds")),
    flag("nooffsets", "NOOFFSETS"),
    flag("nohl", "NOHL"),
    flag("nofields", "NOFIELDS"),
    flag("nofreqs", "NOFREQS"),
    SKIPINITIALSCAN,
    SCHEMA.token("SCHEMA"),
];

pub(super) const ALTER: &[Argument] = &[
    INDEX,
    SKIPINITIALSCAN,
    Argument::word("schema", "SCHEMA"),
    SCHEMA.token("ADD"),
];

const RANGE: Argument = block("range", &[FIELD, text("min"), text("max")]);
const CIRCLE: Argument = block(
    "circle",
    &[
        FIELD,
        double("longitude"),
        double("latitude"),
        double("radius"),
        text("unit"),
    ],
);
const SUMMARY: &[Argument] = &[
    option("FIELDS", FIELDS),
    option("FRAGS", integer("fragments")),
    option("LEN", integer("words")),
    option("SEPARATOR", text("separator")),
];
const HIGHLIGHT: &[Argument] = &[
    option("FIELDS", FIELDS),
    option("TAGS", block("tags", &[text("open"), text("close")])),
];

pub(super) const SEARCH: &[Argument] = &[
    INDEX,
    QUERY,
    flag("nocontent", "NOCONTENT"),
    VERBATIM,
    flag("nostopwords", "NOSTOPWORDS"),
    flag("withscores", "WITHSCORES"),
    flag("withpayloads", "WITHPAYLOADS"),
    flag("withsortkeys", "WITHSORTKEYS"),
    option("FILTER", RANGE).multiple().multiple_token(),
    option("GEOFILTER", CIRCLE).multiple().multiple_token(),
    option("INKEYS", block("keys", &[NARGS, text("key").multiple()])),
    option("INFIELDS", FIELDS),
    option("RETURN", NAMED_FIELDS),
    option("SUMMARIZE", block("summarize", SUMMARY)),
    option("HIGHLIGHT", block("highlight", HIGHLIGHT)),
    option("SLOP", integer("slop")),
    flag("inorder", "INORDER"),
    LANGUAGE,
    option("EXPANDER", text("expander")),
    SCORER,
    option("BM25STD_TANH_FACTOR", integer("factor")),
    option("SORTBY", block("sortby", &[FIELD, ORDER])),
    LIMIT,
    TIMEOUT,
    PARAMS,
    DIALECT,
];

const REDUCER: Argument = block(
    "reducer",
    &[
        text("function"),
        NARGS,
        text("argument").optional().multiple(),
        ALIAS,
    ],
);
const GROUPING: &[Argument] = &[
    NARGS,
    FIELD.optional().multiple(),
    option("REDUCE", REDUCER).multiple().multiple_token(),
];
const SORTING: &[Argument] = &[
    NARGS,
    block("sort-key", &[FIELD, ORDER]).multiple(),
    option("MAX", integer("count")),
];
const STEP_KINDS: &[Argument] = &[
    one_of("load", &[Argument::word("all", "*"), NAMED_FIELDS]).token("LOAD"),
    block("apply", &[text("expression"), ALIAS]).token("APPLY"),
    text("expression").token("FILTER"),
    block("groupby", GROUPING).token("GROUPBY"),
    block("sortby", SORTING).token("SORTBY"),
    block("limit", &[integer("offset"), integer("count")]).token("LIMIT"),
];
const STEPS: Argument = one_of("step", STEP_KINDS).optional().multiple();
const CURSOR: &[Argument] = &[COUNT, option("MAXIDLE", integer("milliseconds"))];

pub(super) const AGGREGATE: &[Argument] = &[
    INDEX,
    QUERY,
    VERBATIM,
    flag("addscores", "ADDSCORES"),
    SCORER,
    flag("withcount", "WITHCOUNT"),
    STEPS,
    option("WITHCURSOR", block("cursor", CURSOR)),
    TIMEOUT,
    PARAMS,
    DIALECT,
];

const NEAREST: &[Argument] = &[
    NARGS,
    integer("count").token("K"),
    option("EF_RUNTIME", integer("width")),
];
const WITHIN: &[Argument] = &[
    NARGS,
    double("radius").token("RADIUS"),
    option("EPSILON", double("share")),
];
const REACHES: &[Argument] = &[
    block("knn", NEAREST).token("KNN"),
    block("range", WITHIN).token("RANGE"),
];
const SIMILARITY: &[Argument] = &[
    FIELD,
    text("vector"),
    one_of("reach", REACHES).optional(),
    option("FILTER", QUERY),
    SCORE_NAME,
];
const WEIGHTS: &[Argument] = &[
    NARGS,
    option("ALPHA", double("text-weight")),
    option("BETA", double("vector-weight")),
];
const METHODS: &[Argument] = &[
    block("rrf", &[NARGS, option("CONSTANT", double("constant"))]).token("RRF"),
    block("linear", WEIGHTS).token("LINEAR"),
];
const COMBINATION: &[Argument] = &[
    one_of("method", METHODS),
    option("WINDOW", integer("rows")),
    SCORE_NAME,
];

pub(super) const HYBRID: &[Argument] = &[
    INDEX,
    block("search", &[QUERY, SCORER, SCORE_NAME]).token("SEARCH"),
    block("vsim", SIMILARITY).token("VSIM"),
    option("COMBINE", block("combine", COMBINATION)),
    STEPS,
    TIMEOUT,
    PARAMS,
];

const PROFILED_COMMANDS: &[Argument] = &[
    Argument::word("search", "SEARCH"),
    Argument::word("aggregate", "AGGREGATE"),
    Argument::word("hybrid", "HYBRID"),
];

pub(super) const PROFILE: &[Argument] = &[
    INDEX,
    one_of("command", PROFILED_COMMANDS),
    text("argument-of-command").token("QUERY").multiple(),
];

/// The other options of FT.SEARCH are accepted, too.
pub(super) const EXPLAIN: &[Argument] = &[INDEX, QUERY, VERBATIM, PARAMS, DIALECT];

const DICTIONARY_USES: &[Argument] = &[
    Argument::word("include", "INCLUDE"),
    Argument::word("exclude", "EXCLUDE"),
];
const TERMS: Argument = block(
    "terms",
    &[one_of("use", DICTIONARY_USES), text("dictionary")],
);

pub(super) const SPELLCHECK: &[Argument] = &[
    INDEX,
    QUERY,
    option("DISTANCE", integer("distance")),
    option("TERMS", TERMS).multiple().multiple_token(),
    TIMEOUT,
    PARAMS,
    DIALECT,
];
