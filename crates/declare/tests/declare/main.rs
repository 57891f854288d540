//! Tests of reading, writing and comparing jobs files.

mod backup;
mod canonical;
mod hints;
mod properties;
mod reference;
mod workflows;
