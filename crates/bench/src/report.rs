//! Formats benchmark results.

use std::borrow::Cow;
use std::time::Duration;

use serde_json::{Map, Value, json};
use stint_console::print::{table, table_of};

/// One benchmark result.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Row {
    /// The name in JSON, without its unit.
    pub(crate) name: Cow<'static, str>,
    /// The label in the table.
    pub(crate) label: String,
    pub(crate) value: Measurement,
}

/// A value with its unit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Measurement {
    Count(u64),
    PerSecond(f64),
    /// Elapsed time.
    Elapsed(Duration),
    /// CPU time.
    CpuTime(Duration),
    Bytes(u64),
}

/// The direction in which a result improves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Better {
    Higher,
    Lower,
}

/// A result compared with the same result of another run.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Comparison {
    /// The name in JSON, including its unit.
    pub(crate) name: String,
    pub(crate) before: f64,
    /// This run's value divided by the other's.
    pub(crate) ratio: f64,
    /// The factor by which the result got worse. Below 1, it improved.
    pub(crate) worse: f64,
}

impl Comparison {
    pub(crate) fn is_worse_than(&self, ratio: f64) -> bool {
        self.worse > ratio
    }
}

impl Row {
    pub(crate) fn new(
        name: impl Into<Cow<'static, str>>,
        label: impl Into<String>,
        value: Measurement,
    ) -> Self {
        Self { name: name.into(), label: label.into(), value }
    }

    /// Returns the JSON name, which ends with the unit, and the value. Times are in milliseconds and rates
    /// per second.
    pub(crate) fn figure(&self) -> (String, f64) {
        let name = &self.name;
        match self.value {
            Measurement::Count(count) => (name.to_string(), number(count)),
            Measurement::PerSecond(rate) => (format!("{name}PerSecond"), rate),
            Measurement::Elapsed(time) | Measurement::CpuTime(time) => {
                (format!("{name}Ms"), ms(time))
            }
            Measurement::Bytes(bytes) => (format!("{name}Bytes"), number(bytes)),
        }
    }

    /// Returns the direction in which the result improves, or `None` for a plain count.
    pub(crate) fn better(&self) -> Option<Better> {
        match self.value {
            Measurement::Count(_) => None,
            Measurement::PerSecond(_) => Some(Better::Higher),
            Measurement::Elapsed(_) | Measurement::CpuTime(_) | Measurement::Bytes(_) => {
                Some(Better::Lower)
            }
        }
    }
}

pub(crate) fn table(rows: &[Row], compared: Option<&[Comparison]>) -> String {
    let Some(compared) = compared else {
        return table_of(
            &["figure", "value"],
            rows.iter().map(|row| [row.label.clone(), text(row)]),
        );
    };
    let mut table = table::new(&["figure", "value", "before", "ratio"]);
    for row in rows {
        let name = row.figure().0;
        let comparison = compared.iter().find(|one| one.name == name);
        let (before, ratio) = match comparison {
            Some(one) => (format_in_unit(row.value, one.before), format!("{:.2}", one.ratio)),
            None => (String::new(), String::new()),
        };
        table.add_row([row.label.clone(), text(row), before, ratio]);
    }
    table::text(&table)
}

pub(crate) fn json(rows: &[Row], compared: Option<&[Comparison]>) -> Value {
    let field = |row: &Row| {
        let (name, number) = row.figure();
        match row.value {
            Measurement::Count(count) | Measurement::Bytes(count) => (name, json!(count)),
            Measurement::PerSecond(_) | Measurement::Elapsed(_) | Measurement::CpuTime(_) => {
                (name, json!(number))
            }
        }
    };
    let mut all = rows.iter().map(field).collect::<Map<_, _>>();
    if let Some(compared) = compared {
        let ratios = compared.iter().map(|one| (one.name.clone(), json!(one.ratio)));
        all.insert("ratios".to_owned(), Value::Object(ratios.collect()));
    }
    Value::Object(all)
}

fn text(row: &Row) -> String {
    format_in_unit(row.value, row.figure().1)
}

/// Formats a number in the same unit as `unit`.
fn format_in_unit(unit: Measurement, number: f64) -> String {
    match unit {
        Measurement::Count(_) => format!("{number:.0}"),
        Measurement::PerSecond(_) => format!("{number:.0}/s"),
        Measurement::Elapsed(_) => format!("{number:.2} ms"),
        Measurement::CpuTime(_) => format!("{number:.4} ms"),
        Measurement::Bytes(_) => format!("{number:.0} B"),
    }
}

/// Converts to milliseconds, rounded to a tenth of a microsecond.
fn ms(time: Duration) -> f64 {
    (time.as_secs_f64() * 10_000_000.0).round() / 10_000.0
}

#[expect(
    clippy::as_conversions,
    clippy::cast_precision_loss,
    reason = "benchmark counts are far below 2^53"
)]
fn number(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_have_units_in_both_formats() {
        let rows = [
            Row::new("accepted", "accepted", Measurement::Count(7)),
            Row::new("submit", "submissions", Measurement::PerSecond(1_234.4)),
            Row::new("submitP50", "median", Measurement::Elapsed(Duration::from_micros(29_871))),
            Row::new("cpu", "processor time", Measurement::CpuTime(Duration::from_micros(182))),
            Row::new("written", "bytes", Measurement::Bytes(812)),
        ];
        let shown = table(&rows, None);
        for text in ["7", "1234/s", "29.87 ms", "0.1820 ms", "812 B"] {
            assert!(shown.contains(text), "{shown}");
        }
        assert_eq!(
            json(&rows, None),
            json!({
                "accepted": 7, "submitPerSecond": 1_234.4, "submitP50Ms": 29.871,
                "cpuMs": 0.182, "writtenBytes": 812,
            })
        );
    }

    #[test]
    fn comparison_shows_previous_value_and_ratio() {
        let rows = [Row::new("submit", "submissions", Measurement::PerSecond(500.0))];
        let name = "submitPerSecond".to_owned();
        let compared = [Comparison { name, before: 1_000.0, ratio: 0.5, worse: 2.0 }];
        let shown = table(&rows, Some(&compared));
        for text in ["500/s", "1000/s", "0.50", "BEFORE"] {
            assert!(shown.contains(text), "{shown}");
        }
        let json = json(&rows, Some(&compared));
        assert_eq!(json["ratios"]["submitPerSecond"], 0.5);
    }
}
