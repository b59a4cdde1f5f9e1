//! The flags that a command's script or function declares, and the words in its text, read before it runs.

use super::SharedScripting;
use crate::core::context::CoreContext;
use engine::command::args::Args;
use engine::command::head::ScriptBy;
use engine::command::table::{CommandId, table};
use lua::{Script, ScriptFlags, Sha};
use std::collections::HashMap;

/// Number of names beyond which a core forgets all. Clients can spell a name in many ways, as its case is ignored.
const MOST_KNOWN: usize = 256;

/// True for EVALSHA and EVALSHA_RO, which name a cached script.
pub(super) fn names_script(command: CommandId) -> bool {
    table().row(command).script_by() == Some(ScriptBy::Digest)
}

/// True for FCALL and FCALL_RO.
pub(super) fn names_function(command: CommandId) -> bool {
    table().row(command).script_by() == Some(ScriptBy::Function)
}

/// Flags of the command's script or function. None if it does not exist or its declaration is invalid.
pub fn declared(context: &CoreContext, command: CommandId, args: &Args<'_>) -> Option<ScriptFlags> {
    let named = args.get(1)?;
    let SharedScripting {
        cache, libraries, ..
    } = &context.process.scripting;
    let Declarations { scripts, functions } = &mut *context.declarations.borrow_mut();
    if names_function(command) {
        functions.get(libraries.generation(), named, || {
            Some(libraries.find(named)?.1.flags)
        })
    } else if names_script(command) {
        scripts.get(cache.generation(), named, || {
            Some(cache.get(Sha::parse(named)?)?.flags)
        })
    } else {
        Some(Script::declaration(named).ok()?.1)
    }
}

/// True if the command's script, or the library of its function, contains one of the words in any case. None if it does not exist.
pub(crate) fn mentions(
    context: &CoreContext,
    command: CommandId,
    args: &Args<'_>,
    words: &[&[u8]],
) -> Option<bool> {
    let has_word = |text: &[u8]| {
        words.iter().any(|word| {
            let mut parts = text.windows(word.len());
            parts.any(|part| part.eq_ignore_ascii_case(word))
        })
    };
    let named = args.get(1)?;
    let scripting = &context.process.scripting;
    Some(match table().row(command).script_by()? {
        ScriptBy::Text => has_word(named),
        ScriptBy::Digest => has_word(&scripting.cache.get(Sha::parse(named)?)?.text),
        ScriptBy::Function => has_word(&scripting.libraries.find(named)?.0.source),
    })
}

/// The flags that one core has looked up. Gates ask for them with each call, and all cores share the locks of the cache and of
/// the libraries. Even on one core, a pipelined EVALSHA takes up to 4 % less CPU than with the lock.
#[derive(Default)]
pub(crate) struct Declarations {
    scripts: Known,
    functions: Known,
}

/// Flags by name. Nothing is replaced or removed within a generation, but scripts are added, so an absence is not kept.
#[derive(Default)]
struct Known {
    generation: u64,
    by_name: HashMap<Box<[u8]>, ScriptFlags, foldhash::fast::RandomState>,
}

impl Known {
    fn get(
        &mut self,
        generation: u64,
        name: &[u8],
        look_up: impl FnOnce() -> Option<ScriptFlags>,
    ) -> Option<ScriptFlags> {
        if std::mem::replace(&mut self.generation, generation) != generation
            || self.by_name.len() > MOST_KNOWN
        {
            self.by_name.clear();
        }
        self.by_name.get(name).copied().or_else(|| {
            let flags = look_up()?;
            self.by_name.insert(name.into(), flags);
            Some(flags)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_kept_for_one_generation_and_an_absence_is_not() {
        let (mut known, flags) = (Known::default(), Some(ScriptFlags::NO_WRITES));
        assert_eq!(known.get(0, b"f", || None), None);
        assert_eq!(known.get(0, b"f", || flags), flags);
        assert_eq!(known.get(0, b"f", || unreachable!("it is known")), flags);
        assert_eq!(known.get(1, b"f", || None), None);
    }
}
