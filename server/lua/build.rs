//! Compiles Lua 5.1 from the crate `lua-src`, with a hash function that reads whole strings, shortcuts for frequent cases, a
//! collector that keeps up with large objects, and a watch on the variables of libraries.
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

/// The two conditions that `lvm.c` checks before each instruction, and their replacements. Our only hook counts instructions, so
/// one decrement is enough for nearly all of them.
const HOOK_CHECK: [[&str; 2]; 2] = [
    [
        "L->hookmask & (LUA_MASKLINE | LUA_MASKCOUNT)",
        "__builtin_expect(--*(unsigned *)&L->hookcount == 0, 0)",
    ],
    [
        "--L->hookcount == 0 || L->hookmask & LUA_MASKLINE",
        "L->hookmask & LUA_MASKCOUNT",
    ],
];

/// Changes of `lgc.c`, so that garbage does not take a script to its memory limit of 1 GiB.
const COLLECTOR_PACE: [[&str; 2]; 2] = [
    // Stock Lua takes one small step for an allocation of any size. From a heap of 32 MiB, the step grows with the allocation.
    [
        "g->gcdept += g->totalbytes - g->GCthreshold;",
        "if (g->totalbytes > (32 << 20) && g->gcstepmul > 0) lim += 2 * (g->totalbytes - g->GCthreshold); \
         else g->gcdept += g->totalbytes - g->GCthreshold;",
    ],
    // A large heap has no room to double before the next cycle.
    [
        "(g->estimate/100) * g->gcpause",
        "(g->estimate/100) * (g->estimate > (256 << 20) ? 120 : g->gcpause)",
    ],
];

/// Changes of `lgc.c` that mark the tables, closures and upvalues of a library.
const LIBRARY_MARKS: [[&str; 2]; 2] = [
    [
        "o->gch.marked = luaC_white(g);",
        "o->gch.marked = luaC_white(g) | library_mark(L);",
    ],
    [
        "GCObject *o = obj2gco(uv);",
        "GCObject *o = obj2gco(uv); o->gch.marked |= library_mark(L);",
    ],
];

/// The writes of `lvm.c` to existing objects.
const INSTRUCTION_WRITES: [[&str; 2]; 2] = [
    [
        "setobj2t(L, oldval, val);",
        "note_write(L, h); setobj2t(L, oldval, val);",
    ],
    [
        "setobj(L, uv->v, ra);",
        "note_write(L, uv); setobj(L, uv->v, ra);",
    ],
];

/// The comparison of strings in `lvm.c`, which has to follow the locale of the server instead of that of the C library.
const COLLATION: [[&str; 2]; 1] = [[
    "int temp = strcoll(l, r);",
    "extern int darter_collate(const char *, const char *); int temp = darter_collate(l, r);",
]];

/// The writes of `lapi.c`, which all native functions use.
const NATIVE_WRITES: [[&str; 2]; 5] = [
    [
        "setobj2t(L, luaH_set(",
        "note_write(L, hvalue(t)); setobj2t(L, luaH_set(",
    ],
    [
        "setobj2t(L, luaH_setnum(",
        "note_write(L, hvalue(o)); setobj2t(L, luaH_setnum(",
    ],
    [
        "hvalue(obj)->metatable = mt;",
        "note_write(L, hvalue(obj)); hvalue(obj)->metatable = mt;",
    ],
    [
        "clvalue(o)->c.env = ",
        "note_write(L, clvalue(o)); clvalue(o)->c.env = ",
    ],
    [
        "luaC_barrier(L, curr_func(L), L->top - 1);",
        "{ note_write(L, curr_func(L)); luaC_barrier(L, curr_func(L), L->top - 1); }",
    ],
];

/// A change of `llex.c`. Stock Lua refuses `[[` within a long string or comment, which is ordinary text in Redis and Valkey.
const LONG_BRACKETS: [[&str; 2]; 1] = [[
    "#include \"lzio.h\"",
    "#include \"lzio.h\"\n#undef LUA_COMPAT_LSTR",
]];

/// Changes of `lvm.c` that use `tables.h`.
const TABLE_SHORTCUTS: [[&str; 2]; 5] = [
    [
        "void luaV_execute (",
        "#include \"tables.h\"\nvoid luaV_execute (",
    ],
    [
        "Protect(luaV_gettable(L, &g, rb, ra));",
        "read_table(&g, rb);",
    ],
    [
        "Protect(luaV_gettable(L, RB(i), RKC(i), ra));",
        "read_table(RB(i), RKC(i));",
    ],
    [
        "Protect(luaV_gettable(L, rb, RKC(i), ra));",
        "read_table(rb, RKC(i));",
    ],
    [
        "Protect(luaV_settable(L, ra, RKB(i), RKC(i)));",
        "write_table(RKB(i), RKC(i));",
    ],
];

/// A change of `lobject.c` that uses `numbers.h`.
const NUMBER_READS: [[&str; 2]; 1] = [["lua_str2number(s, &endptr)", "parse_decimal(s, &endptr)"]];

/// A change of `lvm.c` that uses `numbers.h`.
const NUMBER_WRITES: [[&str; 2]; 1] = [["lua_number2str(s, n)", "write_number(s, n)"]];

/// Changes of `lstrlib.c`, so that a plain `%d` or `%s` needs no `sprintf`. Lua has turned `%d` into `%ld` by then.
const PLAIN_FORMATS: [[&str; 2]; 2] = [
    [
        "sprintf(buff, form, (LUA_INTFRM_T)luaL_checknumber(L, arg));",
        "{ LUA_INTFRM_T number = (LUA_INTFRM_T)luaL_checknumber(L, arg); \
         if (form[1] == 'l') write_integer(buff, number); else sprintf(buff, form, number); }",
    ],
    [
        "sprintf(buff, form, s);",
        "if (form[1] == 's') strcpy(buff, s); else sprintf(buff, form, s);",
    ],
];

/// The start of the one file that is compiled. `luaconf.h` is read only once, so it has to define what any of Lua's files needs.
/// `stdio.h` has to precede Lua's macro `getline`.
const PRELUDE: &str = r#"
#define loslib_c
#include <stdio.h>
#include "long_strings.h"
#include "numbers.h"
#include "variables.h"
"#;

fn main() -> Result<(), Box<dyn Error>> {
    for header in ["long_strings.h", "numbers.h", "tables.h", "variables.h"] {
        println!("cargo::rerun-if-changed={header}");
    }
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let source = find_source(&out.join("stock"))?;
    // Within one file the compiler inlines the small functions for tables, strings and memory into the interpreter.
    let mut whole = String::from(PRELUDE);
    for file in files_in(&source, "c")? {
        let changes = match file.file_name().and_then(|name| name.to_str()) {
            Some("lapi.c") => NATIVE_WRITES.to_vec(),
            Some("lgc.c") => [COLLECTOR_PACE, LIBRARY_MARKS].concat(),
            Some("llex.c") => LONG_BRACKETS.to_vec(),
            Some("lobject.c") => NUMBER_READS.to_vec(),
            Some("lstring.c") => vec![[STOCK_STEP, OUR_STEP]],
            Some("lstrlib.c") => PLAIN_FORMATS.to_vec(),
            Some("lvm.c") => [
                &HOOK_CHECK[..],
                &INSTRUCTION_WRITES,
                &TABLE_SHORTCUTS,
                &NUMBER_WRITES,
                &COLLATION,
            ]
            .concat(),
            _ => Vec::new(),
        };
        whole += &patched(&file, &changes)?;
    }
    fs::write(out.join("whole.c"), whole)?;

    let mut build = cc::Build::new();
    if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        build.define("LUA_USE_APICHECK", None).opt_level(2);
    }
    build
        .file(out.join("whole.c"))
        .flag_if_supported("-fno-semantic-interposition")
        .includes([&source, Path::new(".")])
        .define("LUA_USE_LINUX", None)
        .warnings(false)
        // The linker sees this library before mlua-sys, which also calls it.
        .link_lib_modifier("+whole-archive")
        .try_compile("lua5.1")?;
    Ok(())
}

/// The text of a file, in which each first text of `changes` is replaced by the second.
fn patched(file: &Path, changes: &[[&str; 2]]) -> Result<String, Box<dyn Error>> {
    let mut text = fs::read_to_string(file)?;
    for [stock, ours] in changes {
        if text.matches(stock).count() != 1 {
            return Err(format!("{} does not have `{stock}` exactly once", file.display()).into());
        }
        text = text.replace(stock, ours);
    }
    Ok(text)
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
