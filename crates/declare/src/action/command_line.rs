//! An action's command line, which is parsed once and expanded for each job.
//!
//! The operator writes the arguments, and clients supply only parameter values. A value can never add an
//! argument, choose the program or inject an option. No shell interprets it.

use stint_core::limits::VARIABLE_BYTES_MAX;
use stint_core::{KeyPart, Parameters};
use thiserror::Error;

use crate::limits;

/// An error from parsing a command line.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct BadCommand(String);

/// A program and its arguments, with placeholders for a job's parameters.
///
/// `{param:NAME}` expands to the parameter `NAME`, and `{secret:NAME}` to a secret on the worker. `{{` and
/// `}}` are literal braces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine {
    program: String,
    arguments: Vec<Element>,
}

/// One argument: a concatenation of literal text and placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Element(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    Parameter(String),
    Secret(String),
}

impl CommandLine {
    /// Parses a command whose first element is the program.
    ///
    /// # Errors
    /// Returns [`BadCommand`] if the program is missing or contains a placeholder, if a placeholder is
    /// malformed, or if an element contains NUL.
    pub fn parse(elements: &[String]) -> Result<Self, BadCommand> {
        let err = |what: String| Err(BadCommand(what));
        if elements.len() > limits::ARGUMENTS_MAX {
            let (got, limit) = (elements.len(), limits::ARGUMENTS_MAX);
            return err(format!("the command has {got} elements; the limit is {limit}"));
        }
        if let Some(element) = elements.iter().find(|element| element.contains('\0')) {
            return err(format!("the element {element:?} contains a NUL byte"));
        }
        if let Some(element) = elements.iter().find(|text| text.len() >= VARIABLE_BYTES_MAX) {
            let (bytes, most) = (element.len(), VARIABLE_BYTES_MAX - 1);
            return err(format!(
                "an element is {bytes} bytes long; the limit for an argument is {most}"
            ));
        }
        let mut parsed = elements.iter().map(|text| Element::parse(text));
        let program = match parsed.next().transpose()?.map(|element| element.0) {
            None => {
                return err("the command is empty: its first element must be a program".to_owned());
            }
            Some(parts) => match parts.as_slice() {
                [] => return err("the program name is empty".to_owned()),
                [Part::Text(program)] => program.clone(),
                [..] => {
                    return err(
                        "the program must not contain a placeholder, because a client could then choose what runs"
                            .to_owned(),
                    );
                }
            },
        };
        Ok(Self { program, arguments: parsed.collect::<Result<_, _>>()? })
    }

    /// Builds a command that runs `text` with `interpreter`. Braces are not placeholders here: the script
    /// gets parameters only as environment variables, so a value cannot become code.
    ///
    /// # Errors
    /// Returns [`BadCommand`] if either string is empty, contains NUL or is too long.
    pub fn script(interpreter: &str, text: &str) -> Result<Self, BadCommand> {
        if text.trim().is_empty() {
            return Err(BadCommand("the script is empty".to_owned()));
        }
        let literal = |text: &str| text.replace('{', "{{").replace('}', "}}");
        Self::parse(&[literal(interpreter), "-c".to_owned(), literal(text)])
    }

    /// Returns the empty command line, with which a container runs its image's default command.
    pub const fn image_default() -> Self {
        Self { program: String::new(), arguments: Vec::new() }
    }

    /// Checks whether this is the empty command line from [`image_default`](Self::image_default).
    pub const fn is_image_default(&self) -> bool {
        self.program.is_empty()
    }

    /// Returns the elements in their source form, with placeholders and escaped braces.
    pub fn elements(&self) -> Vec<String> {
        let literal = |text: &str| text.replace('{', "{{").replace('}', "}}");
        let raw = |part: &Part| match part {
            Part::Text(text) => literal(text),
            Part::Parameter(name) => format!("{{param:{name}}}"),
            Part::Secret(name) => format!("{{secret:{name}}}"),
        };
        let arguments = self.arguments.iter().map(|element| element.0.iter().map(raw).collect());
        std::iter::once(literal(&self.program)).chain(arguments).collect()
    }

    /// Returns the interpreter and text if [`script`](Self::script) could have built this command.
    pub(crate) fn as_script(&self) -> Option<(&str, &str)> {
        let [Element(flag), Element(script)] = self.arguments.as_slice() else { return None };
        match (flag.as_slice(), script.as_slice()) {
            ([Part::Text(flag)], [Part::Text(script)])
                if flag == "-c" && !script.trim().is_empty() =>
            {
                Some((&self.program, script))
            }
            _ => None,
        }
    }

    /// Returns the names of the parameters in its placeholders.
    pub fn parameters(&self) -> impl Iterator<Item = &str> {
        self.arguments.iter().flat_map(|element| &element.0).filter_map(|part| match part {
            Part::Text(_) | Part::Secret(_) => None,
            Part::Parameter(name) => Some(name.as_str()),
        })
    }

    pub fn program(&self) -> &str {
        &self.program
    }

    /// Replaces the program, and keeps the arguments.
    pub fn set_program(&mut self, program: String) {
        self.program = program;
    }

    /// Expands the arguments with a job's parameters. `secret` looks up a secret by name.
    ///
    /// # Errors
    /// Fails if a parameter or secret is missing, or a value would be an option or an invalid argument.
    pub fn arguments(
        &self,
        parameters: &Parameters,
        secret: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<Vec<String>, String> {
        let mut filled: Vec<String> = Vec::with_capacity(self.arguments.len());
        let mut options_are_over = false;
        for element in &self.arguments {
            let text = element.fill(parameters, secret)?;
            if text.starts_with('-') && !element.begins_with_text() && !options_are_over {
                return Err(format!(
                    "{}: its value begins with \"-\" and would be read as an option of \"{}\"",
                    element.names(),
                    self.program
                ));
            }
            options_are_over |= *element == Element(vec![Part::Text("--".to_owned())]);
            filled.push(text);
        }
        Ok(filled)
    }
}

/// Parses a concurrency key, which uses the placeholder syntax of a command line.
pub(crate) fn key_parts(text: &str) -> Result<Vec<KeyPart>, String> {
    let Element(parts) = Element::parse(text).map_err(|error| error.0)?;
    let each = parts.into_iter().map(|part| match part {
        Part::Text(text) => Ok(KeyPart::Text(text)),
        Part::Parameter(path) if path.split('.').any(str::is_empty) => {
            Err(format!("{{param:{path}}} has an empty name: write it like {{param:NAME.FIELD}}"))
        }
        Part::Parameter(path) if path.contains('.') => Ok(KeyPart::Field(path)),
        Part::Parameter(name) => Ok(KeyPart::Parameter(name)),
        Part::Secret(_) => {
            Err("a key must not contain a secret: use only {param:NAME} and text".to_owned())
        }
    });
    each.collect()
}

impl Element {
    fn parse(text: &str) -> Result<Self, BadCommand> {
        let err = |what: &str| Err(BadCommand(format!("the element \"{text}\": {what}")));
        let mut parts = Vec::new();
        let mut plain = String::new();
        let mut rest = text;
        while let Some(at) = rest.find(['{', '}']) {
            let (before, from) = rest.split_at(at);
            plain.push_str(before);
            if let Some(after) = from.strip_prefix("{{") {
                plain.push('{');
                rest = after;
            } else if let Some(after) = from.strip_prefix("}}") {
                plain.push('}');
                rest = after;
            } else if let Some((is_secret, after)) = placeholder(from) {
                let Some((name, after)) = after.split_once('}') else {
                    return err("a placeholder is not closed: write it like {param:NAME}");
                };
                if name.is_empty() || name.contains('{') {
                    return err("a placeholder has no name: write it like {param:NAME}");
                }
                if !plain.is_empty() {
                    parts.push(Part::Text(std::mem::take(&mut plain)));
                }
                let name = name.to_owned();
                parts.push(if is_secret { Part::Secret(name) } else { Part::Parameter(name) });
                rest = after;
            } else if from.starts_with("{result:") || from.starts_with("{item") {
                return err(
                    "a result or item is passed only as a parameter: add it to the step's `parameters`, and write {param:NAME} here",
                );
            } else if from.starts_with('{') {
                return err(
                    "unexpected \"{\": write {param:NAME} for a placeholder, or {{ for a literal brace",
                );
            } else {
                return err("unexpected \"}\": write }} for a literal brace");
            }
        }
        plain.push_str(rest);
        if !plain.is_empty() {
            parts.push(Part::Text(plain));
        }
        Ok(Self(parts))
    }

    fn begins_with_text(&self) -> bool {
        matches!(self.0.first(), Some(Part::Text(_)))
    }

    fn fill(
        &self,
        parameters: &Parameters,
        secret: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<String, String> {
        let mut filled = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => filled.push_str(text),
                Part::Secret(name) => filled.push_str(&secret(name)?),
                Part::Parameter(name) => filled.push_str(
                    parameters
                        .get(name)
                        .ok_or_else(|| format!("the parameter \"{name}\" is missing"))?,
                ),
            }
        }
        if filled.contains('\0') {
            return Err(format!("{}: its value contains a NUL byte", self.names()));
        }
        // The limit includes the terminating NUL.
        if filled.len() >= VARIABLE_BYTES_MAX {
            let (names, bytes, most) = (self.names(), filled.len(), VARIABLE_BYTES_MAX - 1);
            return Err(format!(
                "{names}: an argument of {bytes} bytes would exceed the limit of {most}"
            ));
        }
        Ok(filled)
    }

    /// Lists the element's placeholders for an error message.
    fn names(&self) -> String {
        let names = self.0.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Parameter(name) | Part::Secret(name) => Some(format!("\"{name}\"")),
        });
        format!("the parameter {}", names.collect::<Vec<_>>().join(" and "))
    }
}

/// If `text` starts with a placeholder, returns whether it is a secret, and the text after its colon.
fn placeholder(text: &str) -> Option<(bool, &str)> {
    let parameter = text.strip_prefix("{param:").map(|after| (false, after));
    parameter.or_else(|| Some((true, text.strip_prefix("{secret:")?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_secret(name: &str) -> Result<String, String> {
        Err(format!("no {name}"))
    }

    #[test]
    fn secrets_are_resolved_when_a_job_starts() {
        let parsed = command(&["mail", "--user={param:u}:{secret:smtp}"]).unwrap();
        assert_eq!(parsed.parameters().collect::<Vec<_>>(), ["u"]);
        assert_eq!(parsed.elements(), ["mail", "--user={param:u}:{secret:smtp}"]);
        let given = Parameters::from([("u".to_owned(), "me".to_owned())]);
        let secret = |name: &str| Ok(format!("{name}'s"));
        assert_eq!(parsed.arguments(&given, &secret).unwrap(), ["--user=me:smtp's"]);
        assert_eq!(parsed.arguments(&given, &no_secret), Err("no smtp".to_owned()));
        assert!(command(&["{secret:smtp}"]).is_err(), "a secret cannot be the program");
    }

    #[test]
    fn a_script_is_one_literal_argument() {
        let text = "for f in {a,b}; do echo \"${f} {param:v}\"; done\n";
        let command = CommandLine::script("/bin/bash", text).unwrap();
        assert_eq!(command.program(), "/bin/bash");
        assert_eq!(command.arguments(&Parameters::default(), &no_secret).unwrap(), ["-c", text]);
        assert_eq!(command.parameters().count(), 0);
        for (interpreter, text) in [("/bin/sh", " \n"), ("", "true"), ("/bin/sh", "a\0b")] {
            assert!(CommandLine::script(interpreter, text).is_err(), "{interpreter:?} {text:?}");
        }
    }

    fn command(elements: &[&str]) -> Result<CommandLine, BadCommand> {
        CommandLine::parse(&elements.iter().map(|&text| text.to_owned()).collect::<Vec<_>>())
    }

    fn fill(elements: &[&str], parameters: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let pairs = parameters.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        command(elements).unwrap().arguments(&pairs.collect(), &no_secret)
    }

    #[test]
    fn a_value_stays_within_its_argument() {
        let value = "a b; rm -rf / $(id) `id` \"'{param:other}\n*";
        let filled = fill(&["echo", "x={param:v}", "{param:v}"], &[("v", value)]);
        assert_eq!(filled, Ok(vec![format!("x={value}"), value.to_owned()]));
    }

    #[test]
    fn escaped_braces_are_not_placeholders() {
        for (element, expected) in [
            ("{{}}", "{}"),
            ("{{param:v}}", "{param:v}"),
            ("{{{param:v}}}", "{1}"),
            ("{param:v}{param:v}", "11"),
            ("é{param:v}é", "é1é"),
            ("", ""),
        ] {
            let filled = fill(&["echo", element], &[("v", "1")]);
            assert_eq!(filled, Ok(vec![expected.to_owned()]), "{element}");
        }
    }

    #[test]
    fn a_malformed_command_fails_to_parse() {
        for elements in [
            &[][..],
            &[""],
            &["{param:program}"],
            &["/bin/{param:program}"],
            &["echo", "{"],
            &["echo", "}"],
            &["echo", "{param:"],
            &["echo", "{param:}"],
            &["echo", "{param:a{param:b}"],
            &["echo", "{parameter:a}"],
            &["echo", "a\0b"],
        ] {
            assert!(command(elements).is_err(), "{elements:?}");
        }
    }

    #[test]
    fn a_missing_parameter_is_named() {
        assert_eq!(
            fill(&["echo", "{param:where}"], &[]),
            Err("the parameter \"where\" is missing".to_owned())
        );
    }

    #[test]
    fn a_value_cannot_become_an_option() {
        for (elements, value, is_refused) in [
            (&["rm", "{param:v}"][..], "-rf", true),
            (&["rm", "{param:v}x"], "-rf", true),
            (&["rm", "{param:e}{param:v}"], "-rf", true),
            (&["rm", "{param:v}"], "rf", false),
            (&["rm", "--name={param:v}"], "-rf", false),
            (&["rm", "--", "{param:v}"], "-rf", false),
            (&["rm", "{param:v}", "--"], "-rf", true),
            (&["rm", "{param:dashes}", "{param:v}"], "-rf", true),
        ] {
            let filled = fill(elements, &[("v", value), ("e", ""), ("dashes", "--")]);
            assert_eq!(filled.is_err(), is_refused, "{elements:?} {value}: {filled:?}");
        }
    }

    #[test]
    fn unpassable_arguments_are_rejected() {
        assert!(fill(&["echo", "x{param:v}"], &[("v", "a\0b")]).is_err());
        let half = "x".repeat(VARIABLE_BYTES_MAX / 2);
        assert!(fill(&["echo", "{param:v}"], &[("v", &half)]).is_ok());
        let error = fill(&["echo", "{param:v}{param:w}"], &[("v", &half), ("w", &half)]);
        assert!(error.unwrap_err().contains("\"v\" and \"w\": an argument of 131072 bytes"));
    }
}
