//! Sets `cfg(all_tests)`, without which only the quick process tests are compiled. `README.md` describes both sets.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-env-changed=STINT_TESTS");
    println!("cargo::rustc-check-cfg=cfg(all_tests)");
    let is_optimized = var("PROFILE").is_ok_and(|profile| profile != "debug");
    if is_optimized || stint_test_rng::is_thorough() {
        println!("cargo::rustc-cfg=all_tests");
    }
}
