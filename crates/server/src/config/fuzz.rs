//! Fuzz test: any configuration file is either accepted or rejected with its location.

use std::path::Path;

use super::{check, show, source::ConfigText};

#[test]
fn any_file_is_accepted_or_rejected_with_its_location() {
    bolero::check!().for_each(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let file = Path::new("stint.toml");
        let source = ConfigText { file, text: &text, parts: &[] };
        match check::config(source) {
            Ok(_config) => drop(
                show::text(source, show::Redaction::Secrets)
                    .expect("rendering a valid configuration must succeed"),
            ),
            Err(error) => assert!(error.to_string().contains("stint.toml"), "{error}"),
        }
    });
}
