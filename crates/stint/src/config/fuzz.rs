//! Fuzz test: any configuration file is either accepted or rejected with its location.

use std::path::Path;

use super::{check, show, source::Source};

#[test]
fn a_configuration_is_read_or_refused_by_its_place() {
    bolero::check!().for_each(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let file = Path::new("stint.toml");
        let source = Source { file, text: &text, parts: &[] };
        match check::config(source) {
            Ok(_config) => drop(
                show::text(source, show::Reader::Operator)
                    .expect("a valid configuration can be shown"),
            ),
            Err(error) => assert!(error.to_string().contains("stint.toml"), "{error}"),
        }
    });
}
