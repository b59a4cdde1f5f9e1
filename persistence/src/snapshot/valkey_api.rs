//! Finds the global `server` in the source of a function library. It is Valkey's name for `redis`, and Redis lacks it.

/// The place in which a library uses the global.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Only in functions, which the library may also call while it loads.
    InFunctions,
    /// Outside of all functions, so that Redis can't load the library.
    AtLoad,
}

/// None if the word occurs only in comments and strings, and as the name of fields and local variables.
pub fn usage(source: &[u8]) -> Option<Usage> {
    let text = String::from_utf8_lossy(source);
    let mut tokens = Tokens(text.split_once('\n')?.1);
    let mut found = None;
    let mut depth = 0_usize;
    // The depths of the outermost open function, and of the outermost open block with a variable `server`.
    let mut function_depth: Option<usize> = None;
    let mut variable_depth: Option<usize> = None;
    // The keyword whose list of new names is being read.
    let mut declaration = "";
    let mut previous = "";
    while let Some(token) = tokens.next() {
        match token {
            "function" => {
                depth += 1;
                function_depth = function_depth.or(Some(depth));
            }
            "do" | "if" | "repeat" => depth += 1,
            "else" | "elseif" => variable_depth = variable_depth.filter(|outer| *outer < depth),
            "end" | "until" => {
                variable_depth = variable_depth.filter(|outer| *outer < depth);
                function_depth = function_depth.filter(|outer| *outer < depth);
                depth = depth.saturating_sub(1);
            }
            "server" if variable_depth.is_none() => {
                let mut ahead = Tokens(tokens.0);
                match (declaration, previous, [ahead.next(), ahead.next()]) {
                    // In `local server = server`, the second word is still the global.
                    (_, "." | ":", _) | (_, _, [Some("="), Some("server")]) => {}
                    ("local", "local" | ",", _) | ("function", "(" | ",", _) => {
                        variable_depth = Some(depth)
                    }
                    ("for", "for" | ",", _) => variable_depth = Some(depth + 1),
                    (_, "function", [Some("("), _]) => variable_depth = depth.checked_sub(1),
                    // The key of a table.
                    (_, _, [Some("="), _]) => {}
                    _ if function_depth.is_some() => found = Some(Usage::InFunctions),
                    _ => return Some(Usage::AtLoad),
                }
            }
            _ => {}
        }
        declaration = match token {
            "local" | "for" | "function" => token,
            ")" => "",
            _ if declaration == "function"
                || token == ","
                || matches!(previous, "local" | "for" | ",") =>
            {
                declaration
            }
            _ => "",
        };
        // A field of `_G` is a global.
        if previous != "_G" || token != "." {
            previous = token;
        }
    }
    found
}

/// The words, strings and signs of Lua code, without its comments.
struct Tokens<'t>(&'t str);

impl<'t> Iterator for Tokens<'t> {
    type Item = &'t str;

    fn next(&mut self) -> Option<&'t str> {
        let mut rest = self.0.trim_start();
        while let Some(comment) = rest.strip_prefix("--") {
            let length = long_string_length(comment).or_else(|| comment.find(['\n', '\r']))?;
            rest = comment[length..].trim_start();
        }
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let length = match rest.chars().next()? {
            quote @ ('"' | '\'') => {
                let mut is_escaped = false;
                2 + rest[1..].find(|letter: char| {
                    let is_end = letter == quote && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped;
                    is_end
                })?
            }
            sign @ ('.' | '=') => rest.len() - rest.trim_start_matches(sign).len(),
            first if is_letter(first) => rest.len() - rest.trim_start_matches(is_letter).len(),
            first => long_string_length(rest).unwrap_or(first.len_utf8()),
        };
        self.0 = &rest[length..];
        Some(&rest[..length])
    }
}

/// The length of the string such as `[==[text]==]` with which `code` begins.
fn long_string_length(code: &str) -> Option<usize> {
    let inner = code
        .strip_prefix('[')?
        .trim_start_matches('=')
        .strip_prefix('[')?;
    let end = code[..code.len() - inner.len()].replace('[', "]");
    Some(
        inner
            .find(&end)
            .map_or(code.len(), |length| length + 2 * end.len()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_global_counts() {
        for (code, expected) in [
            ("local api = server", Some(Usage::AtLoad)),
            ("_G.server.log()", Some(Usage::AtLoad)),
            ("local server = server or redis", Some(Usage::AtLoad)),
            ("local a f(a, server)", Some(Usage::AtLoad)),
            ("f(function(server) end) server.log()", Some(Usage::AtLoad)),
            (
                "f(function() return '--'..server.call() end)",
                Some(Usage::InFunctions),
            ),
            ("local server = redis server.log()", None),
            ("for _, server in f() do g(server) end", None),
            ("local function f(a, server) return server end", None),
            ("f{server = a.server, 'é\\' server'} -- server", None),
            ("--[[\nserver]] f[=[ ]] server ]=]", None),
        ] {
            let source = format!("#!lua name=server\n{code}");
            assert_eq!(usage(source.as_bytes()), expected, "{code}");
        }
    }
}
