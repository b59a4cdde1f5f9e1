//! Refuses to build an allocator that this machine can't run, and finds the commit that the server reports.
//! Has the linker put the functions of `hot-functions.txt` side by side.

use std::env;
use std::path::Path;
use std::process::{Command, Stdio};

fn main() {
    check_page_size();
    report_commit();
    if env::var("PROFILE").as_deref() == Ok("release") {
        gather_hot_functions();
    }
}

/// After each sleep the processor has to look up every page of code again. Scattered, a request's code takes about a hundred, and the
/// kernel keeps 64 KiB resident around each function.
fn gather_hot_functions() -> Option<()> {
    let patterns = include_str!("hot-functions.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    // Each function has a section that is named after its symbol.
    let rule = |pattern| format!("*(.text.{pattern} .text.unlikely.{pattern})\n");
    let sections = String::from_iter(patterns.map(rule));
    let script = Path::new(&env::var_os("OUT_DIR")?).join("hot.ld");
    std::fs::write(
        &script,
        format!("SECTIONS {{ .text.tick : {{ {sections} }} }} INSERT BEFORE .text;"),
    )
    .ok()?;
    let argument = format!("-T{}", script.display());
    if links_with(&argument)? {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
    Some(())
}

/// Links an empty program as the server will be linked. GNU ld and lld accept the script; gold and mold do not.
fn links_with(argument: &str) -> Option<bool> {
    let source = Path::new(&env::var_os("OUT_DIR")?).join("empty.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").ok()?;
    let linker = env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}"));
    let status = Command::new(env::var_os("RUSTC")?)
        .arg(&source)
        .arg("-o")
        .arg(source.with_extension(""))
        .args(["--target", &env::var("TARGET").ok()?])
        .args(flags.split_terminator('\x1f'))
        .args(linker)
        .arg(format!("-Clink-arg={argument}"))
        .stderr(Stdio::null())
        .status();
    Some(status.ok()?.success())
}

/// Fails if jemalloc is built for smaller pages than this machine has: the server would abort at its start.
fn check_page_size() -> Option<()> {
    let target = env::var("TARGET").ok()?;
    let name = format!("{target}_JEMALLOC_SYS_WITH_LG_PAGE");
    let name = name.to_uppercase().replace('-', "_");
    println!("cargo::rerun-if-env-changed={name}");
    let built: u32 = env::var(&name).ok()?.parse().ok()?;
    let output = Command::new("getconf").arg("PAGESIZE").output().ok()?;
    let size: u32 = str::from_utf8(&output.stdout).ok()?.trim().parse().ok()?;
    let needed = size.trailing_zeros();
    if needed > built && env::var("HOST").ok()? == target {
        println!("cargo::error=This kernel has pages of {size} bytes: build with {name}={needed}");
    }
    Some(())
}

/// Sets `DARTER_COMMIT`, unless the environment has it, as for a build outside of a clone.
fn report_commit() {
    println!("cargo::rerun-if-env-changed=DARTER_COMMIT");
    let git = |words: &[&str]| {
        let output = Command::new("git")
            .args(["--git-dir=../../.git", "rev-parse"])
            .args(words)
            .output()
            .ok()?;
        output
            .status
            .success()
            .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // Otherwise each commit would make developers link the binary again.
    let is_release = env::var("PROFILE").as_deref() == Ok("release");
    if let Some(log) =
        git(&["--git-path", "logs/HEAD"]).filter(|it| is_release && Path::new(it).exists())
    {
        println!("cargo::rerun-if-changed={log}");
    }
    let given = env::var("DARTER_COMMIT").ok().filter(|it| !it.is_empty());
    let commit = given.or_else(|| git(&["HEAD"]).filter(|_| is_release));
    println!(
        "cargo::rustc-env=DARTER_COMMIT={:.8}",
        commit.as_deref().unwrap_or("00000000")
    );
}
