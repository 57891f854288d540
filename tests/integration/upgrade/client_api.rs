//! Programs written against the client crate of each release still compile.
//!
//! Each module uses every public function, message field and enum variant of one release, as far as the crate's
//! compatibility rules allow. The script `client-api` generates them from that release's sources. Never edit one to
//! make it compile: change the crate back.

#![allow(clippy::all, clippy::pedantic, clippy::wildcard_enum_match_arm, reason = "generated")]
#![allow(dead_code, unused_imports, unused_qualifications, reason = "generated, and only compiled")]

#[rustfmt::skip]
mod release_1b047b37;
#[rustfmt::skip]
mod release_8651f9a;
#[rustfmt::skip]
mod release_971af1bd;
#[rustfmt::skip]
mod release_ba76e9cd;
#[rustfmt::skip]
mod release_fcc774ef;
