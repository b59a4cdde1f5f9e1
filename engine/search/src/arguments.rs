//! Reads the arguments of a command from left to right.

use std::str::FromStr;

use data::resp::args::Args;

use crate::error::{Error, Result, error, shown};

#[derive(Clone, Copy)]
pub(crate) struct Arguments<'a> {
    rest: Args<'a>,
    /// The last option, which errors name.
    option: &'a [u8],
}

impl<'a> Arguments<'a> {
    pub(crate) fn new(rest: Args<'a>) -> Self {
        Arguments {
            rest,
            option: b"the command",
        }
    }

    pub(crate) fn peek(&self) -> Option<&'a [u8]> {
        self.rest.get(0)
    }

    pub(crate) fn rest(&self) -> Args<'a> {
        self.rest
    }

    pub(crate) fn take_rest(&mut self) -> Args<'a> {
        let rest = self.rest;
        self.rest = rest.skip(rest.len());
        rest
    }

    pub(crate) fn word(&mut self) -> Result<&'a [u8]> {
        let word = self
            .peek()
            .ok_or_else(|| self.bad("Expected an argument, but none provided"))?;
        self.rest = self.rest.skip(1);
        Ok(word)
    }

    /// Takes the name of the next option, in upper case.
    pub(crate) fn option(&mut self) -> Option<Vec<u8>> {
        self.option = self.peek()?;
        self.rest = self.rest.skip(1);
        Some(self.option.to_ascii_uppercase())
    }

    /// Takes the next word if it is this option.
    pub(crate) fn take(&mut self, name: &str) -> bool {
        self.peek()
            .is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
            && self.option().is_some()
    }

    /// Takes `AS name`, if that follows.
    pub(crate) fn alias(&mut self) -> Result<Option<&'a [u8]>> {
        self.take("AS").then(|| self.word()).transpose()
    }

    pub(crate) fn number<T: FromStr>(&mut self) -> Result<T> {
        parsed(self.word()?).ok_or_else(|| self.bad("Could not convert argument to expected type"))
    }

    pub(crate) fn number_in<T: FromStr + PartialOrd>(
        &mut self,
        range: impl std::ops::RangeBounds<T>,
    ) -> Result<T> {
        Some(self.number()?)
            .filter(|it| range.contains(it))
            .ok_or_else(|| self.bad("Value is outside acceptable bounds"))
    }

    /// Takes one of the names in `table`.
    pub(crate) fn choice<T: Copy>(&mut self, table: &[(&str, T)]) -> Result<T> {
        named(table, self.word()?).ok_or_else(|| self.bad("Unknown argument"))
    }

    /// Takes a count and that many words.
    pub(crate) fn counted(&mut self) -> Result<Arguments<'a>> {
        let count = self.number()?;
        if count > self.rest.len() {
            return Err(self.bad("Expected an argument, but none provided"));
        }
        let words = Arguments {
            rest: self.rest.few(0, count),
            ..*self
        };
        self.rest = self.rest.skip(count);
        Ok(words)
    }

    /// As [`Arguments::counted`], with copies of the words.
    pub(crate) fn list(&mut self) -> Result<Vec<Vec<u8>>> {
        Ok(self.counted()?.rest.iter().map(Vec::from).collect())
    }

    /// Checks that no word is left.
    pub(crate) fn end(&mut self) -> Result {
        self.option().map_or(Ok(()), |_| Err(self.unknown()))
    }

    pub(crate) fn bad(&self, why: &str) -> Error {
        error!(
            "Bad arguments for {}: {why}",
            shown(self.option).to_uppercase()
        )
    }

    /// The error for the last option.
    pub(crate) fn unknown(&self) -> Error {
        error!("Unknown argument `{}`", shown(self.option))
    }
}

pub(crate) fn parsed<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// A float, which may be infinite.
pub(crate) fn float(word: &[u8]) -> Option<f64> {
    parsed(word.trim_ascii_start()).filter(|it: &f64| !it.is_nan())
}

/// Finds a name in any case.
pub(crate) fn named<T: Copy>(table: &[(&str, T)], name: &[u8]) -> Option<T> {
    table
        .iter()
        .find(|row| row.0.as_bytes().eq_ignore_ascii_case(name))
        .map(|row| row.1)
}

/// The index of a value in a table that lists all values of its type.
pub(crate) fn number_of<T: PartialEq>(table: &[(&str, T)], value: T) -> usize {
    table
        .iter()
        .position(|row| row.1 == value)
        .expect("the table is complete")
}

pub(crate) fn name_of<T: PartialEq>(table: &[(&'static str, T)], value: T) -> &'static str {
    table[number_of(table, value)].0
}
