//! The guardian executable under test, identical to `stint-guardian`.

fn main() -> std::process::ExitCode {
    stint_guardian::main()
}
