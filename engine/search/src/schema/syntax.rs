//! The arguments of FT.CREATE and FT.ALTER: their parser, and their writer.

use data::resp::args::OwnedArgs;

use super::*;
use crate::arguments::{Arguments, name_of, named};
use crate::error::{Result, error, shown};
use crate::text::folded;

/// The arguments of PHONETIC. They all have the same effect, and files don't tell them apart.
const MATCHERS: [&str; 4] = ["dm:en", "dm:fr", "dm:pt", "dm:es"];
const BAD_MATCHER: &str = "Matcher Format: PHONETIC takes dm:en, dm:fr, dm:pt or dm:es";

pub(super) struct Creation {
    pub definition: Definition,
    /// False with SKIPINITIALSCAN.
    pub scans: bool,
}

/// Parses what follows the name in FT.CREATE.
pub(super) fn definition(name: &[u8], words: &mut Arguments<'_>) -> Result<Creation> {
    let (mut new, mut scans) = (
        Definition {
            name: name.into(),
            score: 1.0,
            ..Definition::default()
        },
        true,
    );
    loop {
        match &words.option().ok_or("No schema found")?[..] {
            b"SCHEMA" => break,
            b"ON" => new.is_json = words.choice(&[("HASH", false), ("JSON", true)])?,
            b"PREFIX" => new.prefixes = words.list()?,
            b"FILTER" => new.filter = Some(words.word()?.into()),
            b"LANGUAGE" => {
                new.language = Language::named(words.word()?).ok_or("Invalid language")?
            }
            b"LANGUAGE_FIELD" => new.language_field = Some(words.word()?.into()),
            b"SCORE" => new.score = words.number_in(0.0..=1.0).map_err(|_| "Invalid score")?,
            b"SCORE_FIELD" => new.score_field = Some(words.word()?.into()),
            b"PAYLOAD_FIELD" => new.payload_field = Some(words.word()?.into()),
            b"STOPWORDS" => {
                new.stop_words = Some(words.list()?.iter().map(|it| folded(it)).collect())
            }
            b"TEMPORARY" => new.lifetime_ms = Some(words.number::<u64>()?.saturating_mul(1000)),
            b"SKIPINITIALSCAN" => scans = false,
            b"INDEXALL" => words.choice(&[("ENABLE", ()), ("DISABLE", ())])?,
            b"ASYNC" => {}
            other => {
                _ = new
                    .hints
                    .insert(named(&HINTS, other).ok_or_else(|| words.unknown())?)
            }
        }
    }
    if new.prefixes.is_empty() {
        new.prefixes.push(Vec::new());
    }
    new.fields = fields(words, new.is_json)?;
    Ok(Creation {
        definition: new,
        scans,
    })
}

/// Parses all remaining words as fields.
pub(super) fn fields(words: &mut Arguments<'_>, is_json: bool) -> Result<Vec<Field>> {
    words.peek().ok_or("Fields arguments are missing")?;
    std::iter::from_fn(|| words.peek().map(|_| field(words, is_json))).collect()
}

fn field(words: &mut Arguments<'_>, is_json: bool) -> Result<Field> {
    let path = words.word()?;
    let name = words.alias()?.unwrap_or(path);
    let kind = match &words
        .option()
        .ok_or_else(|| error!("Field `{}` does not have a type", shown(name)))?[..]
    {
        b"TEXT" => Kind::Text { weight: 1.0 },
        b"TAG" => Kind::Tag {
            separator: (!is_json).then_some(b','),
            keeps_case: false,
        },
        b"NUMERIC" => Kind::Numeric,
        b"GEO" => Kind::Geo,
        b"VECTOR" => Kind::Vector(shape(words)?),
        b"GEOSHAPE" => Kind::GeoShape {
            is_flat: !words.take("SPHERICAL") && words.take("FLAT"),
        },
        _ => return Err(error!("Invalid field type for field `{}`", shown(name))),
    };
    let mut field = Field {
        name: name.into(),
        path: path.into(),
        kind,
        flags: 0,
    };
    while field_option(&mut field, words)? {}
    if field.has(Flag::Sortable)
        && (is_json
            || matches!(
                field.kind,
                Kind::Numeric
                    | Kind::Tag {
                        keeps_case: true,
                        ..
                    }
            ))
    {
        field.flags |= Flag::Unnormalized as u64;
    }
    Ok(field)
}

/// Takes an option of a field, and returns false if none follows.
fn field_option(field: &mut Field, words: &mut Arguments<'_>) -> Result<bool> {
    // `weight NUMERIC` and `separator TAG` begin the next field.
    let kinds = ["as", "text", "tag", "numeric", "geo", "vector"];
    let has_value = !kinds.iter().any(|kind| words.rest().is(1, kind));
    match &mut field.kind {
        Kind::Text { weight } if has_value && words.take("WEIGHT") => {
            *weight = words.number_in(0.0..=1e9)?
        }
        Kind::Text { .. } if has_value && words.take("PHONETIC") => {
            let matcher = words.word()?;
            if !MATCHERS
                .iter()
                .any(|known| matcher.eq_ignore_ascii_case(known.as_bytes()))
            {
                return Err(BAD_MATCHER.into());
            }
            field.flags |= Flag::Phonetic as u64;
        }
        Kind::Tag { separator, .. } if has_value && words.take("SEPARATOR") => {
            match words.word()? {
                [byte] => *separator = Some(*byte).filter(|byte| *byte != 0),
                other => {
                    return Err(error!(
                        "Tag separator must be a single character. Got `{}`",
                        shown(other)
                    ));
                }
            }
        }
        Kind::Tag { keeps_case, .. } if words.take("CASESENSITIVE") => *keeps_case = true,
        _ => match FLAGS.iter().find(|(name, _)| words.take(name)) {
            Some((_, flag)) => field.flags |= *flag as u64,
            None => return Ok(false),
        },
    }
    Ok(true)
}

/// True if [`field_option`] would take this path of the next field as an option of `field`.
fn is_option_of(field: &Field, path: &[u8]) -> bool {
    named(&FLAGS, path).is_some()
        || matches!(field.kind, Kind::Tag { .. }) && path.eq_ignore_ascii_case(b"CASESENSITIVE")
}

fn shape(words: &mut Arguments<'_>) -> Result<Shape> {
    let mut shape = Shape::new(words.choice(&ALGORITHMS)?);
    let (mut words, mut missing) = (words.counted()?, vec!["TYPE", "DIM", "DISTANCE_METRIC"]);
    let algorithm = name_of(&ALGORITHMS, shape.algorithm);
    while let Some(option) = words.option() {
        missing.retain(|name| name.as_bytes() != option);
        match (&option[..], shape.algorithm) {
            (b"TYPE", _) => shape.scalar = words.choice(&SCALARS)?,
            (b"DIM", _) => shape.dimensions = words.number_in(1..=MAX_DIMENSIONS)?,
            (b"DISTANCE_METRIC", _) => shape.metric = words.choice(&METRICS)?,
            (b"M", Algorithm::Hnsw) => shape.degree = words.number_in(1..=MAX_DEGREE)?,
            (b"GRAPH_MAX_DEGREE", Algorithm::Vamana) => {
                shape.degree = words.number_in(1..=2 * MAX_DEGREE)?.div_ceil(2)
            }
            (b"EF_CONSTRUCTION", Algorithm::Hnsw)
            | (b"CONSTRUCTION_WINDOW_SIZE", Algorithm::Vamana) => {
                shape.ef_construction = words.number_in(1..)?
            }
            (b"EF_RUNTIME", Algorithm::Hnsw) | (b"SEARCH_WINDOW_SIZE", Algorithm::Vamana) => {
                shape.ef_runtime = words.number_in(1..)?
            }
            (b"EPSILON", Algorithm::Hnsw | Algorithm::Vamana) => {
                shape.set_epsilon(words.number_in(0.0..)?)
            }
            (b"COMPRESSION", Algorithm::Vamana) => _ = words.word()?,
            (b"INITIAL_CAP" | b"BLOCK_SIZE", _)
            | (b"TRAINING_THRESHOLD" | b"REDUCE", Algorithm::Vamana) => {
                _ = words.number_in(0.0..)?
            }
            _ => {
                return Err(error!(
                    "Bad arguments for algorithm {algorithm}: {}",
                    shown(&option)
                ));
            }
        }
    }
    match missing.first() {
        Some(name) => Err(error!(
            "Missing mandatory parameter: cannot create {algorithm} index without specifying {name} argument"
        )),
        None => Ok(shape),
    }
}

/// Appends words that are separated by blanks.
fn push_all(out: &mut OwnedArgs, words: &str) {
    words.split(' ').for_each(|word| out.push(word.as_bytes()));
}

impl Definition {
    /// The commands that create this index without its aliases and synonyms.
    pub(crate) fn creation(&self) -> Vec<OwnedArgs> {
        let mut out = OwnedArgs::from_iter([b"FT.CREATE", &self.name[..]]);
        let on = if self.is_json { "JSON" } else { "HASH" };
        push_all(
            &mut out,
            &format!(
                "ON {on} LANGUAGE {} SCORE {} PREFIX {}",
                self.language.name(),
                self.score,
                self.prefixes.len()
            ),
        );
        self.prefixes.iter().for_each(|prefix| out.push(prefix));
        for (name, text) in self.optional_texts() {
            text.iter()
                .flat_map(|text| [name.as_bytes(), text])
                .for_each(|word| out.push(word));
        }
        if let Some(words) = &self.stop_words {
            push_all(&mut out, &format!("STOPWORDS {}", words.len()));
            words.iter().for_each(|word| out.push(word));
        }
        if let Some(ms) = self.lifetime_ms {
            push_all(&mut out, &format!("TEMPORARY {}", ms / 1000));
        }
        self.hints
            .iter()
            .for_each(|hint| push_all(&mut out, name_of(&HINTS, *hint)));
        out.push(b"SCHEMA");
        let mut commands = Vec::new();
        let mut previous = None;
        for field in &self.fields {
            if previous
                .replace(field)
                .is_some_and(|previous| is_option_of(previous, &field.path))
            {
                commands.push(std::mem::replace(
                    &mut out,
                    OwnedArgs::from_iter([b"FT.ALTER", &self.name[..], b"SCHEMA", b"ADD"]),
                ));
            }
            write_field(field, &mut out);
        }
        commands.push(out);
        commands
    }

    /// The commands that create this index.
    pub fn commands(&self) -> Vec<OwnedArgs> {
        // Without a separator, a tag of a hash would get a comma. `creation` can't add it, as those words are a part of
        // the fingerprint that nodes exchange.
        let mut explicit = self.clone();
        for field in &mut explicit.fields {
            if !self.is_json
                && let Kind::Tag { separator, .. } = &mut field.kind
            {
                separator.get_or_insert(0);
            }
        }
        let mut commands = explicit.creation();
        commands.extend(self.additions());
        commands
    }

    /// The commands that give it its aliases and synonyms.
    pub(super) fn additions(&self) -> Vec<OwnedArgs> {
        let mut commands = Vec::from_iter(
            self.aliases
                .iter()
                .map(|alias| OwnedArgs::from_iter([b"FT.ALIASUPDATE", &alias[..], &self.name])),
        );
        for (word, groups) in self.synonyms.iter() {
            commands.extend(
                groups.iter().map(|group| {
                    OwnedArgs::from_iter([b"FT.SYNUPDATE", &self.name[..], group, word])
                }),
            );
        }
        commands
    }
}

fn write_shape(shape: Shape, out: &mut OwnedArgs) {
    let Shape {
        degree,
        ef_construction,
        ef_runtime,
        ..
    } = shape;
    let mut options = match shape.algorithm {
        Algorithm::Flat => String::new(),
        Algorithm::Hnsw => {
            format!("M {degree} EF_CONSTRUCTION {ef_construction} EF_RUNTIME {ef_runtime} ")
        }
        Algorithm::Vamana => format!(
            "GRAPH_MAX_DEGREE {} CONSTRUCTION_WINDOW_SIZE {ef_construction} SEARCH_WINDOW_SIZE {ef_runtime} ",
            2 * degree
        ),
    };
    if shape.epsilon != DEFAULT_EPSILON {
        options += &format!("EPSILON {} ", shape.epsilon);
    }
    options += &format!(
        "TYPE {} DIM {} DISTANCE_METRIC {}",
        name_of(&SCALARS, shape.scalar),
        shape.dimensions,
        name_of(&METRICS, shape.metric)
    );
    let algorithm = name_of(&ALGORITHMS, shape.algorithm);
    let count = options.split(' ').count();
    push_all(out, &format!("{algorithm} {count} {options}"));
}

fn write_field(field: &Field, out: &mut OwnedArgs) {
    for word in [
        &field.path[..],
        b"AS",
        &field.name,
        field.type_name().as_bytes(),
    ] {
        out.push(word);
    }
    match field.kind {
        Kind::Text { weight } => push_all(out, &format!("WEIGHT {weight}")),
        Kind::Tag {
            separator,
            keeps_case,
        } => {
            if let Some(separator) = separator {
                out.push(b"SEPARATOR");
                out.push(&[separator]);
            }
            if keeps_case {
                out.push(b"CASESENSITIVE");
            }
        }
        Kind::Vector(shape) => write_shape(shape, out),
        Kind::GeoShape { is_flat } => push_all(out, if is_flat { "FLAT" } else { "SPHERICAL" }),
        Kind::Numeric | Kind::Geo => {}
    }
    if field.has(Flag::Phonetic) {
        push_all(out, "PHONETIC dm:en");
    }
    // Redis accepts them only in this order.
    for flag in [
        Flag::NoStem,
        Flag::SuffixTrie,
        Flag::IndexEmpty,
        Flag::IndexMissing,
        Flag::Sortable,
        Flag::Unnormalized,
        Flag::NoIndex,
    ] {
        if field.has(flag) {
            push_all(out, name_of(&FLAGS, flag));
        }
    }
}
