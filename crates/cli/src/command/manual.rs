//! `stint completion` and `stint man`, both generated from the command line definition.

use std::fs;

use anyhow::Context as _;
use clap::CommandFactory as _;
use clap_complete::Shell;
use stint_console::args::{Cli, Man};
use stint_console::exit::Exit;

use crate::print;

/// Prints the completion script for `shell`.
pub(crate) fn completion(shell: Shell) -> anyhow::Result<Exit> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "stint", &mut script);
    print::text(&String::from_utf8(script)?)?;
    Ok(Exit::Done)
}

/// Prints the top-level man page, or writes all pages to a directory.
pub(crate) fn man(args: &Man) -> anyhow::Result<Exit> {
    let command = Cli::command();
    let Some(dir) = &args.dir else {
        let mut page = Vec::new();
        clap_mangen::Man::new(command).render(&mut page)?;
        print::text(&String::from_utf8(page)?)?;
        return Ok(Exit::Done);
    };
    let write_error = || format!("{}: cannot write the man pages", dir.display());
    fs::create_dir_all(dir).with_context(write_error)?;
    clap_mangen::generate_to(command, dir).with_context(write_error)?;
    Ok(Exit::Done)
}
