//! Translates a pod's container and node selector.

use crate::plan::{Action, Keys, Unsupported, Value};
use crate::readers::duration;
use crate::readers::node::Node;
use crate::{selector, shell};

use super::expansion::Expansion;
use super::{Reader, missing_field};

/// Variables that the docker client itself reads, so the container's values cannot be passed through its
/// environment.
const DOCKER_VARIABLES: &[&str] =
    &["PATH", "HOME", "TMPDIR", "USER", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"];

impl Reader<'_> {
    /// Turns the pod's first container into the action's command.
    pub(super) fn pod(
        &mut self,
        pod: &mut Node,
        action: &mut Action,
        unsupported: &mut Unsupported,
    ) -> Result<(), String> {
        pod.take("restartPolicy");
        let labels = pod.get_text_map("nodeSelector").unwrap_or_default();
        let labels: Vec<_> = labels.into_iter().map(label).collect();
        if let Some(selector) = selector::all_of(&labels) {
            pod.take("nodeSelector");
            action.keys.set("where", selector);
        }
        if let Some((seconds, line)) =
            pod.take_number("terminationGracePeriodSeconds", self.source)?
        {
            action.keys.set("stop_timeout", duration::format(seconds));
            self.comments.move_to(&mut action.keys, "stop_timeout", line);
        }
        let place = self.source.lines(pod.first, pod.last);
        let containers = pod.take("containers").map_or_default(Node::into_list);
        let mut containers = containers.into_iter();
        let mut container = containers.next().ok_or_else(|| missing_field(&place, "container"))?;
        let account = account(pod, &mut container);
        self.container(container, &account, &mut action.keys, unsupported)?;
        for other in containers {
            let place = self.source.lines(other.first, other.last);
            unsupported.add_and_pause(
                format!("another container ({place})"),
                "an action starts one program; put them into one script",
            );
        }
        Ok(())
    }

    fn container(
        &mut self,
        mut container: Node,
        account: &[String],
        keys: &mut Keys,
        unsupported: &mut Unsupported,
    ) -> Result<(), String> {
        let place = self.source.lines(container.first, container.last);
        container.take("name");
        let (image, _) =
            container.take_text("image").ok_or_else(|| missing_field(&place, "image"))?;
        let command = container.take("command").map_or_default(Node::into_texts);
        let arguments = container.take("args").map_or_default(Node::into_texts);
        // `command` replaces the image's entry point. With only `args` we need the entry point, which only
        // the image knows.
        let needs_docker_run = command.is_empty() && !arguments.is_empty();
        let mut expansion = Expansion::default();
        let variables =
            self.environment(&mut container, needs_docker_run, &mut expansion, keys, unsupported)?;
        let words = command.iter().chain(&arguments).map(|word| expansion.expand(word));
        let words: Vec<_> =
            words.collect::<Result<_, _>>().map_err(|what| format!("{place}: {what}"))?;
        let pull = pull_policy(&mut container, &image);
        let dir = container.take_text("workingDir").map(|(dir, _)| dir);
        if needs_docker_run {
            let user = (!account.is_empty()).then(|| account.join(":"));
            let options = [("--workdir", dir), ("--pull", pull), ("--user", user)];
            keys.run(docker_run(image, &variables, options).into_iter().chain(words).collect());
            unsupported.add(
                format!("args without a command ({place})"),
                "the job uses `docker run`, which needs docker on the workers. To use `container`, start \
                 `command` with the image's entry point",
            );
        } else {
            let mut pairs = vec![("image".to_owned(), image), ("network".into(), "bridge".into())];
            pairs.extend(pull.map(|pull| ("pull".into(), pull)));
            for (key, id) in ["user", "group"].into_iter().zip(account) {
                keys.set(key, id.as_str());
            }
            keys.set("container", Value::Pairs(pairs));
            run_inside(keys, &words);
            if let Some(dir) = dir {
                keys.set("working_dir", dir);
            }
        }
        self.report_unsupported_field(container, unsupported);
        Ok(())
    }

    /// Returns the container's variables and adds their values to the action's environment.
    fn environment(
        &mut self,
        container: &mut Node,
        needs_docker_run: bool,
        expansion: &mut Expansion,
        keys: &mut Keys,
        unsupported: &mut Unsupported,
    ) -> Result<Vec<Variable>, String> {
        let mut variables: Vec<Variable> = Vec::new();
        let Some(list) = container.take("env") else { return Ok(variables) };
        let (begin, end) = (list.first, list.last);
        for mut one in list.into_list() {
            let place = self.source.lines(one.first, one.last);
            let Some((name, _)) = one.take_text("name") else { continue };
            let (value, _) = one.take_text("value").unwrap_or_default();
            let value = expansion.expand(&value).map_err(|what| format!("{place}: {what}"))?;
            if let Some(from) = one.take("valueFrom") {
                let what = format!("{name} ({place}{})", origin(from));
                unsupported.add_and_pause(what, VALUES_IN_KUBERNETES);
                expansion.values.remove(&name);
                variables.push(Variable { name, value: None, is_in_environment: false });
                continue;
            }
            let is_in_environment = !needs_docker_run
                || !DOCKER_VARIABLES.contains(&name.as_str())
                    && !name.starts_with("DOCKER_")
                    && !name.starts_with("STINT_");
            expansion.values.insert(name.clone(), value.clone());
            variables.push(Variable { name, value: Some(value), is_in_environment });
        }
        let given = variables.iter().filter(|variable| variable.is_in_environment);
        let pairs: Vec<_> =
            given.filter_map(|one| Some((one.name.clone(), one.value.clone()?))).collect();
        if !pairs.is_empty() {
            keys.environment(pairs);
            let above = self.comments.take(begin, end);
            if let Some(key) = keys.0.last_mut() {
                key.above = above;
            }
        }
        Ok(variables)
    }
}

/// Removes and returns the user ID, and the group ID if there is a user. The container's IDs override the
/// pod's.
fn account(pod: &mut Node, container: &mut Node) -> Vec<String> {
    let mut take = |name: &str| {
        let [from_pod, own] = [&mut *pod, &mut *container]
            .map(|node| Some(node.get_mut("securityContext")?.take_text(name)?.0));
        own.or(from_pod)
    };
    let Some(user) = take("runAsUser") else { return Vec::new() };
    [user].into_iter().chain(take("runAsGroup")).collect()
}

/// Removes and returns the pull policy. `None` means to pull only a missing image. By default Kubernetes
/// always pulls an image with the tag `latest`, or with neither a tag nor a digest.
fn pull_policy(container: &mut Node, image: &str) -> Option<String> {
    if let Some((policy, _)) = container.take_text("imagePullPolicy") {
        return Some(policy.to_lowercase()).filter(|policy| policy != "ifnotpresent");
    }
    let name = image.split('@').next().unwrap_or(image);
    let tag = shell::base_name(name).split_once(':').map(|(_, tag)| tag);
    tag.map_or(name == image, |tag| tag == "latest").then(|| "always".to_owned())
}

/// Maps a well-known node label to the equivalent worker label.
fn label<'a>(label: (&'a str, &'a str)) -> (&'a str, &'a str) {
    match label {
        ("kubernetes.io/os", os) => ("os", os),
        ("kubernetes.io/hostname", host) => ("host", host),
        ("kubernetes.io/arch", "amd64") => ("arch", "x86_64"),
        ("kubernetes.io/arch", "arm64") => ("arch", "aarch64"),
        other => other,
    }
}

/// Sets the command to run in the image, which may have no shell.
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

/// Builds the `docker run` command line up to and including the image.
fn docker_run(
    image: String,
    variables: &[Variable],
    options: [(&str, Option<String>); 3],
) -> Vec<String> {
    let mut words: Vec<String> = ["docker", "run", "--rm"].map(str::to_owned).to_vec();
    for Variable { name, value, is_in_environment } in variables {
        words.push("--env".to_owned());
        words.push(match value {
            Some(value) if !is_in_environment => format!("{name}={value}"),
            Some(_) | None => name.clone(),
        });
    }
    for (option, value) in options {
        words.extend(value.into_iter().flat_map(|value| [option.to_owned(), value]));
    }
    words.push(image);
    words
}

/// The advice for variables whose values are not in the manifest.
pub(super) const VALUES_IN_KUBERNETES: &str = "the values are stored in Kubernetes; add them to `environment`. \
    Store a secret with `stint secret set NAME`, and write \"{secret:NAME}\" as its value";

/// A variable of a container.
struct Variable {
    name: String,
    /// `None` if only Kubernetes knows the value, as with a secret.
    value: Option<String>,
    /// Whether the value is passed through the action's environment.
    is_in_environment: bool,
}

/// Describes the source in a `valueFrom`.
fn origin(from: Node) -> String {
    for (kind, mut from) in from.into_pairs() {
        let name = from.take_text("name").map_or_default(|(name, _)| name);
        match (kind.text.as_str(), from.take_text("key")) {
            ("secretKeyRef", Some((key, _))) => return format!(", key {key} of the secret {name}"),
            ("configMapKeyRef", Some((key, _))) => {
                return format!(", key {key} of the config map {name}");
            }
            ("fieldRef", _) => {
                let path = from.take_text("fieldPath").map_or_default(|(path, _)| path);
                return format!(", {path} of the pod");
            }
            _ => {}
        }
    }
    String::new()
}
