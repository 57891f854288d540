//! What a pod runs, and where.

use crate::node::Node;
use crate::plan::{Action, Keys, LeftOut, Value};
use crate::{duration, selector};

use super::Reader;

/// What docker itself would take from its environment, so that a container's own value cannot stand there.
const OF_DOCKER: &[&str] =
    &["PATH", "HOME", "TMPDIR", "USER", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"];

impl Reader<'_> {
    /// The first container of a pod becomes the command of the action.
    pub(super) fn pod(
        &mut self,
        pod: &mut Node,
        action: &mut Action,
        left: &mut LeftOut,
    ) -> Result<(), String> {
        pod.take("restartPolicy");
        let labels = pod.texts_of("nodeSelector").unwrap_or_default();
        let labels: Vec<_> = labels.into_iter().map(label).collect();
        if let Some(selector) = selector::all_of(&labels) {
            pod.take("nodeSelector");
            action.keys.set("where", selector);
        }
        if let Some((seconds, line)) = pod.take_text("terminationGracePeriodSeconds")
            && let Ok(seconds) = seconds.parse()
        {
            action.keys.set("stop_timeout", duration::written(seconds));
            self.comments.move_to(&mut action.keys, "stop_timeout", line);
        }
        let (first, last) = (pod.first, pod.last);
        let containers = pod.take("containers").map(Node::into_list).unwrap_or_default();
        let mut containers = containers.into_iter();
        let container = containers.next().ok_or_else(|| self.lacks(first, last, "container"))?;
        self.container(container, &mut action.keys, left)?;
        for other in containers {
            let place = self.source.lines(other.first, other.last);
            left.add(
                format!("another container ({place})"),
                "an action starts one program; put them into one script",
            );
        }
        Ok(())
    }

    fn container(
        &mut self,
        mut container: Node,
        keys: &mut Keys,
        left: &mut LeftOut,
    ) -> Result<(), String> {
        let (first, last) = (container.first, container.last);
        container.take("name");
        let (image, _) =
            container.take_text("image").ok_or_else(|| self.lacks(first, last, "image"))?;
        let command = container.take("command").map(Node::into_texts).unwrap_or_default();
        let arguments = container.take("args").map(Node::into_texts).unwrap_or_default();
        // A `command` replaces the entry point of the image, and only the image knows which that is.
        let is_by_docker = command.is_empty() && !arguments.is_empty();
        let variables = self.environment(&mut container, is_by_docker, keys, left);
        let words = command.iter().chain(&arguments).map(|word| filled(word, &variables));
        let dir = container.take_text("workingDir").map(|(dir, _)| dir);
        if is_by_docker {
            keys.run(docker_run(image, &variables, dir).into_iter().chain(words).collect());
            left.add(
                format!("args without a command ({})", self.source.lines(first, last)),
                "`docker run` starts it, which needs docker on the workers. For `container`, begin \
                 `command` with the entry point of the image",
            );
        } else {
            let mut pairs = vec![("image".to_owned(), image), ("network".into(), "bridge".into())];
            let pull = container.take_text("imagePullPolicy").map(|(text, _)| text.to_lowercase());
            pairs.extend(
                pull.filter(|pull| pull != "ifnotpresent").map(|pull| ("pull".into(), pull)),
            );
            keys.set("container", Value::Pairs(pairs));
            run_inside(keys, &words.collect::<Vec<_>>());
            if let Some(dir) = dir {
                keys.set("working_dir", dir);
            }
        }
        self.left_out(container, left);
        Ok(())
    }

    /// The variables of a container. Their values stand in the environment of the action.
    fn environment(
        &mut self,
        container: &mut Node,
        is_by_docker: bool,
        keys: &mut Keys,
        left: &mut LeftOut,
    ) -> Vec<Variable> {
        let mut variables: Vec<Variable> = Vec::new();
        let Some(list) = container.take("env") else { return variables };
        let (begin, end) = (list.first, list.last);
        for mut one in list.into_list() {
            let place = self.source.lines(one.first, one.last);
            let Some((name, _)) = one.take_text("name") else { continue };
            let value = one.take_text("value").map(|(value, _)| filled(&value, &variables));
            if let Some(from) = one.take("valueFrom") {
                let what = format!("{name} ({place}{})", origin(from));
                left.add(what, "Kubernetes had the values; put them into `environment`");
                variables.push(Variable { name, value: None, is_given: false });
                continue;
            }
            let is_given = !is_by_docker
                || !OF_DOCKER.contains(&name.as_str())
                    && !name.starts_with("DOCKER_")
                    && !name.starts_with("STINT_");
            variables.push(Variable { name, value: Some(value.unwrap_or_default()), is_given });
        }
        let given = variables.iter().filter(|variable| variable.is_given);
        let pairs: Vec<_> =
            given.filter_map(|one| Some((one.name.clone(), one.value.clone()?))).collect();
        if !pairs.is_empty() {
            keys.set("environment", Value::Pairs(pairs));
            let above = self.comments.take(begin, end);
            if let Some(key) = keys.0.last_mut() {
                key.above = above;
            }
        }
        variables
    }
}

/// A label of a node, by the name and value that workers give themselves.
fn label<'a>(label: (&'a str, &'a str)) -> (&'a str, &'a str) {
    match label {
        ("kubernetes.io/os", os) => ("os", os),
        ("kubernetes.io/hostname", host) => ("host", host),
        ("kubernetes.io/arch", "amd64") => ("arch", "x86_64"),
        ("kubernetes.io/arch", "arm64") => ("arch", "aarch64"),
        other => other,
    }
}

/// Sets what runs in an image, which may have no shell.
fn run_inside(keys: &mut Keys, words: &[String]) {
    match words {
        [] => {}
        [shell, flag, script] if ["sh", "/bin/sh"].contains(&shell.as_str()) && flag == "-c" => {
            keys.set("shell", script.as_str());
        }
        _ => {
            let literal = words.iter().map(|word| word.replace('{', "{{").replace('}', "}}"));
            keys.set("command", Value::Words(literal.collect()));
        }
    }
}

/// The command line of docker, up to the arguments.
fn docker_run(image: String, variables: &[Variable], dir: Option<String>) -> Vec<String> {
    let mut words: Vec<String> = ["docker", "run", "--rm"].map(str::to_owned).to_vec();
    for Variable { name, value, is_given } in variables {
        words.push("--env".to_owned());
        words.push(match value {
            Some(value) if !is_given => format!("{name}={value}"),
            Some(_) | None => name.clone(),
        });
    }
    if let Some(dir) = dir {
        words.extend(["--workdir".to_owned(), dir]);
    }
    words.push(image);
    words
}

/// A variable of a container.
struct Variable {
    name: String,
    /// None if it is a secret, or another thing that only Kubernetes knows.
    value: Option<String>,
    /// It stands in the environment of the action.
    is_given: bool,
}

/// Where a value came from.
fn origin(from: Node) -> String {
    for (kind, mut from) in from.into_pairs() {
        let name = from.take_text("name").map(|(name, _)| name).unwrap_or_default();
        match (kind.text.as_str(), from.take_text("key")) {
            ("secretKeyRef", Some((key, _))) => return format!(", key {key} of the secret {name}"),
            ("configMapKeyRef", Some((key, _))) => {
                return format!(", key {key} of the config map {name}");
            }
            ("fieldRef", _) => {
                let path = from.take_text("fieldPath").map(|(path, _)| path).unwrap_or_default();
                return format!(", {path} of the pod");
            }
            _ => {}
        }
    }
    String::new()
}

/// Puts values in the place of `$(NAME)`, as Kubernetes does. What it does not know stays.
fn filled(text: &str, variables: &[Variable]) -> String {
    let mut filled = text.to_owned();
    for Variable { name, value, .. } in variables {
        if let Some(value) = value {
            filled = filled.replace(&format!("$({name})"), value);
        }
    }
    filled
}
