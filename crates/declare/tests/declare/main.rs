//! Tests of reading, writing and comparing jobs files.

mod canonical;
mod properties;
mod reference;
mod workflows;
