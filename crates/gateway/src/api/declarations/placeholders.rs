//! Warnings for placeholders in `shell`. A worker leaves them as they are, so that no value becomes shell code.

use stint_declare::File;

use crate::limits::WARNINGS_PER_KIND_MAX;

pub(super) fn warnings(file: &File) -> impl Iterator<Item = String> {
    let all = file.actions.iter().filter_map(|(name, action)| {
        let placeholder = action.command.unfilled_placeholder()?;
        let fix = if placeholder.starts_with("{secret:") {
            format!("set environment = {{ NAME = \"{placeholder}\" }} and write \"$NAME\"")
        } else if placeholder.starts_with("{scheduled:") {
            "write \"$STINT_SCHEDULED_DATE\" or \"$STINT_SCHEDULED_AT\"".to_owned()
        } else {
            "write \"$STINT_PARAM_NAME\", with the parameter's name in capitals".to_owned()
        };
        Some(format!("action {name}: {placeholder} stays literal text in `shell`; {fix}"))
    });
    all.take(WARNINGS_PER_KIND_MAX)
}
