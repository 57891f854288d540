//! Links `src/system.c` into the simulator, where it overrides the C library's randomness and clocks.

fn main() {
    println!("cargo::rerun-if-changed=src/system.c");
    let objects =
        cc::Build::new().file("src/system.c").warnings_into_errors(true).compile_intermediates();
    for object in objects {
        // Link object files directly. The standard library references some of these symbols only weakly, and
        // the linker would not pull those out of an archive.
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}
