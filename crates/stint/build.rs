//! Links so that a process of this program begins small: one runs beside each job as its guardian.
//! And adds what tells the allocator how to be: a symbol that it looks for, and that safe Rust cannot
//! define. And finds out which commit is built.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed=src/allocator.c");
    // The addresses that the loader has to fix take a fortieth of the room, and of the time. musl before 1.2.4
    // would not fix them.
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|libc| libc == "gnu") {
        println!("cargo:rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
    // Nobody refers to it, and jemalloc has a weak symbol in its place: so it is linked as a whole, by
    // whatever program has this crate.
    cc::Build::new().cargo_metadata(false).file("src/allocator.c").compile("stint_allocator");
    let out = std::env::var("OUT_DIR").expect("cargo sets it");
    println!("cargo:rustc-link-search=native={out}");
    println!("cargo:rustc-link-lib=static:+whole-archive,-bundle=stint_allocator");
    println!("cargo:rustc-env=STINT_ORIGIN={}", origin());
}

/// What `--version` says after the number. The date is the commit's, so that two builds are the same.
fn origin() -> String {
    // At the desk each commit would compile this crate and all stories again.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        return "debug build".to_owned();
    }
    commit().unwrap_or_else(|| "unknown commit".to_owned())
}

fn commit() -> Option<String> {
    // Sources that were unpacked inside another repository are not of its commit.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    git(&["log", "-1", "--no-show-signature", "--abbrev=10", "--format=%h %cs"])
}

fn git(args: &[&str]) -> Option<String> {
    let run = Command::new("git").args(args).output().ok()?;
    run.status.success().then(|| String::from_utf8_lossy(&run.stdout).trim().to_owned())
}
