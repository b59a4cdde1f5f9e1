//! Links release builds with `serving.ld`, if the linker accepts it.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

fn main() {
    println!("cargo::rerun-if-changed=serving.ld");
    let folder = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    let argument = format!("-T{}", folder.join("serving.ld").display());
    if env::var("PROFILE").as_deref() == Ok("release") && links_with(&argument) == Some(true) {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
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
