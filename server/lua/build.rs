//! Compiles Lua 5.1 from the crate `lua-src`, with a hash function that reads whole strings.
//!
//! Stock Lua hashes at most 32 bytes of a string. Long strings that differ elsewhere, such as the
//! jobs of a queue, then collide, and reading N of them takes N² steps.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The expression in `lstring.c` for the distance between two hashed bytes.
const STOCK_STEP: &str = "(l>>5)+1";

/// Short strings get the hash that they have in Redis, and so the same order in `pairs`. For long
/// ones, the seed is a faster hash, and Lua's own loop adds one byte.
const OUR_STEP: &str = "l <= 128 ? 1 : (h = hash_long_string(str, l), l)";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=long_strings.h");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let source = find_source(&out.join("preprocessed"))?;
    let strings = fs::read_to_string(source.join("lstring.c"))?;
    if strings.matches(STOCK_STEP).count() != 1 {
        return Err("lstring.c has another hash function than expected".into());
    }
    let patched = format!(
        "#include \"long_strings.h\"\n{}",
        strings.replace(STOCK_STEP, OUR_STEP)
    );
    fs::write(out.join("lstring.c"), patched)?;

    let mut build = cc::Build::new();
    if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        build.define("LUA_USE_APICHECK", None).opt_level(2);
    }
    build
        .files(
            files_in(&source, "c")?
                .iter()
                .filter(|it| !it.ends_with("lstring.c")),
        )
        .file(out.join("lstring.c"))
        .includes([&source, Path::new(".")])
        .define("LUA_USE_LINUX", None)
        .warnings(false)
        // The linker sees this library before mlua-sys, which also calls it.
        .link_lib_modifier("+whole-archive")
        .try_compile("lua5.1")?;
    Ok(())
}

/// The directory with Lua's source. The crate can only build it, so it is made to run just the
/// preprocessor, whose output begins with the path of its input.
fn find_source(scratch: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let flags = env::var("CFLAGS").unwrap_or_default();
    // SAFETY: this program has no other thread at either call.
    let set_flags = |flags: &str| unsafe { env::set_var("CFLAGS", flags) };
    set_flags(&format!("{flags} -E"));
    let _ = fs::remove_dir_all(scratch);
    let built = lua_src::Build::new()
        .out_dir(scratch)
        .try_build(lua_src::Lua51)?;
    set_flags(&flags);
    let outputs = files_in(built.lib_dir(), "o")?;
    let text = fs::read_to_string(
        outputs
            .last()
            .ok_or("the preprocessor has written nothing")?,
    )?;
    let source = text
        .split('"')
        .nth(1)
        .and_then(|path| Path::new(path).parent());
    Ok(source
        .ok_or("the preprocessor has named no file")?
        .to_owned())
}

fn files_in(directory: &Path, extension: &str) -> std::io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(directory)?.map(|entry| entry.map(|it| it.path()));
    let mut paths: Vec<_> = paths.collect::<Result<_, _>>()?;
    paths.retain(|path| path.extension().is_some_and(|it| it == extension));
    paths.sort();
    Ok(paths)
}
