//! The canonical text of declarations is a stored format: clusters compare and hash it across releases.

use stint_declare::{SourceFile, read, write};

#[test]
fn every_key_is_written_as_released() {
    let text = include_str!("../canonical.toml");
    let file = read(&[SourceFile::of_text("canonical.toml", text)]).expect("the file is valid");
    assert_eq!(write(&file), text);
}
