//! The parts of the report's page. It has no script and loads nothing, so it can be mailed or archived.

use std::collections::BTreeSet;

use crate::evidence::seconds;

/// The header and the rows of a table.
pub(crate) type Table<const N: usize> = ([&'static str; N], Vec<[String; N]>);

/// One row of the timeline.
#[derive(Debug)]
pub(crate) struct Lane {
    pub(crate) group: &'static str,
    pub(crate) label: String,
    pub(crate) marks: Vec<Mark>,
}

/// An interval or instant in a lane.
#[derive(Debug)]
pub(crate) struct Mark {
    pub(crate) from: i64,
    pub(crate) until: i64,
    pub(crate) tone: Tone,
    pub(crate) title: String,
}

/// The color of a mark. The names are classes in `report.css`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Working,
    Leading,
    Disrupted,
    Unknown,
    Broken,
}

pub(crate) fn page(summary: &str, has_passed: bool, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>stint failover drill</title>\n<style>\n{}</style>\n\
         <main>\n<h1>Failover drill</h1>\n<p class=\"verdict {:?}\">{}</p>\n{body}\n</main>\n</html>\n",
        include_str!("report.css"),
        if has_passed { Tone::Working } else { Tone::Broken },
        escape(summary),
    )
}

pub(crate) fn element(tag: &str, text: &str) -> String {
    format!("<{tag}>{}</{tag}>", escape(text))
}

pub(crate) fn table<const N: usize>((head, rows): &Table<N>) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut lines = vec![head.map(|cell| element("th", cell)).concat()];
    lines.extend(rows.iter().map(|row| row.each_ref().map(|cell| element("td", cell)).concat()));
    format!("<table><tr>{}</tr></table>", lines.join("</tr>\n<tr>"))
}

pub(crate) fn timeline(lanes: &[Lane], length: i64) -> String {
    let permille = |at: i64| (at * 1_000 / length.max(1)).clamp(0, 1_000);
    let mut parts = vec!["<h2>Timeline</h2><p class=\"legend\">".to_owned()];
    for tone in [Tone::Working, Tone::Leading, Tone::Disrupted, Tone::Unknown, Tone::Broken] {
        parts.push(format!("<span class=\"{tone:?}\">{tone:?}</span>"));
    }
    parts.push("</p><div class=\"timeline\"><span></span><div class=\"axis\">".to_owned());
    let mut steps = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1_800].into_iter();
    let step = steps.find(|step| step * 8_000 >= length).unwrap_or(3_600);
    for at in (0..=length / 1_050 / step).map(|number| number * step) {
        parts.push(format!("<span style=\"--at:{}\">{at} s</span>", permille(at * 1_000)));
    }
    parts.push("</div>".to_owned());
    let mut group = "";
    for lane in lanes {
        if std::mem::replace(&mut group, lane.group) != lane.group {
            parts.push(element("h3", group));
        }
        parts.push(format!("{}<div class=\"lane\">", element("span", &lane.label)));
        // Marks that would cover each other are drawn once, which keeps the page of a long drill small.
        let mut drawn = BTreeSet::new();
        for Mark { from, until, tone, title } in &lane.marks {
            let at = permille(*from);
            let width = permille(*until) - at;
            if drawn.insert((at, width, *tone)) {
                let title = escape(&format!("{} to {}: {title}", seconds(*from), seconds(*until)));
                parts.push(format!(
                    "<i class=\"{tone:?}\" style=\"--at:{at};--width:{width}\" title=\"{title}\"></i>"
                ));
            }
        }
        parts.push("</div>".to_owned());
    }
    parts.join("\n") + "</div>"
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_from_the_cluster_is_escaped() {
        let text = "\"><b>";
        let marks = vec![Mark { from: 0, until: 1, tone: Tone::Broken, title: text.into() }];
        let body = timeline(&[Lane { group: "Faults", label: text.into(), marks }], 0);
        assert_eq!(page(text, false, &body).matches("&quot;>&lt;b>").count(), 3);
    }
}
