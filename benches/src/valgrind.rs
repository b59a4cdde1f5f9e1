//! Counts the instructions of a server outside the kernel, and the cache lines that pass between its threads.
//!
//! Virtual machines rarely expose the processor's counters, so the server runs under valgrind with the tool in `valgrind.c`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::Failure;
use crate::contestant::Contestant;

const SOURCE: &str = include_str!("valgrind.c");

/// Options of the server that avoid what valgrind does not emulate.
const OPTIONS: [&str; 4] = ["--io-backend", "epoll", "--set-proc-title", "no"];

/// The tool as a program, which is deleted when this is dropped.
pub struct Valgrind {
    folder: PathBuf,
}

/// Counts of all threads since the start of a process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Totals {
    /// Instructions outside the kernel.
    pub instructions: f64,
    /// Cache lines that passed between threads.
    pub lines: f64,
}

impl Valgrind {
    /// Compiles the tool.
    ///
    /// # Errors
    /// valgrind, its headers, pkg-config or a C compiler is missing.
    pub fn build() -> Result<Self, Failure> {
        let folder = std::env::temp_dir().join(format!("load-{}-valgrind", std::process::id()));
        std::fs::create_dir(&folder)?;
        let valgrind = Valgrind { folder };
        let compiled = valgrind.compile();
        compiled.map_err(|why| {
            format!("this needs valgrind with its headers, pkg-config and cc: {why}")
        })?;
        Ok(valgrind)
    }

    fn compile(&self) -> Result<(), Failure> {
        let ask = |option: &str| output(Command::new("pkg-config").args([option, "valgrind"]));
        let (arch, address) = (
            ask("--variable=arch")?,
            ask("--variable=valt_load_address")?,
        );
        std::fs::write(self.folder.join("lines.c"), SOURCE)?;
        // A tool contains valgrind's core and no C library, and lies at an address that its program does not use.
        let arguments = format!(
            "-O2 -fno-stack-protector -fno-builtin -fno-strict-aliasing -DVGO_linux -DVGA_{arch} -DVGP_{arch}_linux {} \
             lines.c -o lines -static -nostdlib -u _start -Wl,-Ttext-segment={address} {}",
            ask("--cflags")?,
            ask("--libs")?,
        );
        output(
            Command::new("cc")
                .args(arguments.split_whitespace())
                .current_dir(&self.folder),
        )
        .map(drop)
    }

    /// `darter` under the tool.
    pub fn around(&self, darter: &Contestant) -> Contestant {
        darter
            .with(&OPTIONS)
            .under(&self.launcher().each_ref().map(String::as_str))
    }

    fn launcher(&self) -> [String; 5] {
        [
            "env",
            // The program `valgrind` would set this, but starts only the tools in its own folder.
            "VALGRIND_LAUNCHER=valgrind",
            &self.folder.join("lines").to_string_lossy(),
            "--tool=lines",
            // Threads run one at a time. Without fair turns, a core that waits for another one keeps that one from running.
            "--fair-sched=yes",
        ]
        .map(str::to_owned)
    }
}

impl Drop for Valgrind {
    fn drop(&mut self) {
        // A temporary file that stays harms no result.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

impl Totals {
    /// Counts of process `pid`, which runs under the tool.
    ///
    /// # Errors
    /// The tool does not answer.
    pub fn read(pid: u32) -> Result<Self, Failure> {
        let arguments = [&format!("--pid={pid}"), "--cmd-time-out=60", "totals"];
        let text = output(Command::new("vgdb").args(arguments))?;
        let counts = text
            .strip_prefix("totals: ")
            .and_then(|it| it.split_once(' '));
        let (instructions, lines) = counts.ok_or_else(|| format!("vgdb printed {text:?}"))?;
        Ok(Totals {
            instructions: instructions.parse()?,
            lines: lines.parse()?,
        })
    }
}

fn output(command: &mut Command) -> Result<String, Failure> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|why| format!("{name}: {why}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?.trim().to_owned()),
        false => Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim()).into()),
    }
}
