//! Normalizes the UTC offsets that other programs print.

/// Rewrites a time that ends in `+0100`, `+01` or ` +01:00` for an RFC 3339 parser. Other text is unchanged.
pub fn normalize_offset(text: &str) -> String {
    let Some((time, offset)) = text.rfind(['+', '-']).map(|at| text.split_at(at)) else {
        return text.to_owned();
    };
    let seconds = match time.matches(':').count() {
        0 => return text.to_owned(),
        1 => ":00",
        _ => "",
    };
    let time = time.trim_end();
    match offset.split_at_checked("+01".len()) {
        Some((hours, "")) => format!("{time}{seconds}{hours}:00"),
        Some((hours, minutes)) => {
            format!("{time}{seconds}{hours}:{}", minutes.strip_prefix(':').unwrap_or(minutes))
        }
        None => text.to_owned(),
    }
}
