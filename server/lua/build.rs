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
    let source = find_source(&out.join("stock"))?;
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

/// The directory with Lua's source. The crate can only build it, so the compiler is asked for
/// rules of `make`, which name its inputs. It only preprocesses, as this build is not used.
fn find_source(scratch: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let flags = env::var("CFLAGS").unwrap_or_default();
    // SAFETY: this program has no other thread at either call.
    let set_flags = |flags: &str| unsafe { env::set_var("CFLAGS", flags) };
    set_flags(&format!("{flags} -MD -E"));
    let _ = fs::remove_dir_all(scratch);
    let built = lua_src::Build::new()
        .out_dir(scratch)
        .opt_level("0")
        .try_build(lua_src::Lua51)?;
    set_flags(&flags);
    for rule in files_in(built.lib_dir(), "d")? {
        let rule = fs::read_to_string(rule)?.replace("\\\n", "");
        let inputs = rule.split_once(".o:").map_or("", |it| it.1.trim_start());
        if let Some((directory, _)) = inputs.split_once("/lstring.c") {
            return Ok(directory.replace('\\', "").replace("$$", "$").into());
        }
    }
    Err("the C compiler has not reported where Lua's source is".into())
}

fn files_in(directory: &Path, extension: &str) -> std::io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(directory)?.map(|entry| entry.map(|it| it.path()));
    let mut paths: Vec<_> = paths.collect::<Result<_, _>>()?;
    paths.retain(|path| path.extension().is_some_and(|it| it == extension));
    paths.sort();
    Ok(paths)
}
