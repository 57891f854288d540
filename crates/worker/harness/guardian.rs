//! A guardian executable for tests.

fn main() -> std::process::ExitCode {
    stint_guardian::main()
}
