//! Validates a worker's configuration: lease, capacity and actions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use stint_core::{BUILT_IN_ACTIONS, check_labels};
use stint_declare::{RawAction, capacity, is_name, page_url};
use stint_outbound::Outbound;
use stint_worker::{Accepts, Action, Config, Containers, PassedEnvironment, Rule, Webhooks};
use toml::Spanned;

use super::check::relative_to;
use super::layers::LoadedLayers;
use super::source::ConfigText;
use super::webhook::webhooks;
use super::{Error, actions_file, file};

pub(super) type Actions = BTreeMap<Spanned<String>, Spanned<RawAction>>;

/// Builds the worker configuration of a replica or remote worker. Returns `None` if the worker is disabled.
pub(super) fn worker(
    source: ConfigText<'_>,
    data_dir: &Path,
    outbound: &Outbound,
    worker: file::Worker,
    webhook: file::Webhook,
    actions: Actions,
) -> Result<Option<Config>, Error> {
    // Validate everything, even if the worker is disabled.
    let mut config = Config::new(data_dir.to_owned());
    if let Some(ttl) = &worker.lease_ttl {
        config.ttl = ttl.get_ref().0;
        check_partial_config(source, "worker.lease_ttl", &ttl.span(), &config)?;
    }
    if let Some(runs_max) = &worker.runs_max {
        config.runs_max = usize::try_from(*runs_max.get_ref()).unwrap_or(usize::MAX);
        check_partial_config(source, "worker.runs_max", &runs_max.span(), &config)?;
    }
    if let Some(limit) = &worker.finish_limit {
        config.finish_limit = limit.0;
    }
    if let Some(limit) = &worker.drain_limit {
        config.drain_limit = limit.get_ref().0;
    }
    config.accepts =
        worker.declared_actions.map_or(Accepts::Nothing, |which| accepts(source, which));
    config.cores = worker.cores;
    config.passed = passed_environment(source, worker.pass_environment)?;
    config.notifiers = worker.notifiers;
    if let Some(url) = &worker.page_url {
        let invalid = |why| source.error_at(&url.span(), &format!("worker.page_url: {why}"));
        config.page_url = Some(page_url(url.get_ref()).map_err(invalid)?);
    }
    config.secrets_dir = worker.secrets_dir.map(|dir| relative_to(source.file, dir.get_ref()));
    config.results_dir = worker.results_dir.map(|dir| relative_to(source.file, &dir));
    for (name, value) in worker.labels {
        let place = name.span();
        config.labels.insert(name.into_inner(), value);
        check_labels(&config.labels)
            .map_err(|why| source.error_at(&place, &format!("worker.labels: {why}")))?;
        check_partial_config(source, "worker.labels", &place, &config)?;
    }
    if let Some(raw) = worker.containers {
        config.containers = containers(source, raw)?;
    }
    config.requires_fencing = worker.require_fencing.unwrap_or(config.requires_fencing);
    config.containers.require_fencing =
        config.containers.require_fencing.or(worker.require_fencing);
    config.requires_isolation = worker.require_isolation.unwrap_or(config.requires_isolation);
    config.capacity =
        capacity("worker.capacity", worker.capacity).map_err(|invalid| source.at(&invalid))?;
    let separate = actions_file::read(source, worker.actions_file.as_ref())?;
    let (actions, webhooks) = all(source, separate.as_ref(), webhook, actions)?;
    (config.actions, config.webhooks) = (actions, Arc::new(webhooks.through(outbound)));
    if let Some(user) = default_user(source, worker.default_user)? {
        config.set_default_user(user);
    }
    check_partial_config(source, "actions", &(0..0), &config)?;
    Ok(worker.enabled.is_none_or(Spanned::into_inner).then_some(config))
}

fn passed_environment(
    source: ConfigText<'_>,
    raw: Option<Spanned<Vec<String>>>,
) -> Result<PassedEnvironment, Error> {
    let Some(patterns) = raw else { return Ok(PassedEnvironment::default()) };
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    PassedEnvironment::select(patterns.get_ref(), variables).map_err(|why| {
        source.error_at(&patterns.span(), &format!("worker.pass_environment: {why}"))
    })
}

/// Returns `worker.default_user`, falling back to `STINT_DEFAULT_USER` from the systemd unit.
fn default_user(
    source: ConfigText<'_>,
    raw: Option<Spanned<String>>,
) -> Result<Option<String>, Error> {
    match raw {
        Some(user) if user.get_ref().trim().is_empty() => Err(source.error_at(
            &user.span(),
            "worker.default_user: must not be empty; set a user name or remove the key",
        )),
        Some(user) => Ok(Some(user.into_inner())),
        None => Ok(std::env::var("STINT_DEFAULT_USER").ok().filter(|user| !user.is_empty())),
    }
}

fn containers(source: ConfigText<'_>, raw: Spanned<file::Containers>) -> Result<Containers, Error> {
    let place = raw.span();
    let raw = raw.into_inner();
    let containers = Containers {
        socket: raw.socket,
        volumes: raw.volumes,
        networks: raw.networks,
        require_fencing: raw.require_fencing,
        host_credentials: raw.host_credentials,
        team_images: raw.team_images,
        cpus_max: raw.cpus_max,
        gpus: raw.gpus,
        selinux: raw.selinux,
        shm_bytes_max: raw.shm_size_max.map(|size| size.0),
        keep_images: raw.keep_images.map_or(Containers::default().keep_images, |length| length.0),
    };
    containers.check().map_err(|why| source.error_at(&place, &why))?;
    Ok(containers)
}

fn accepts(source: ConfigText<'_>, raw: file::DeclaredActions) -> Accepts {
    match raw {
        file::DeclaredActions::AllOrNone(false) => Accepts::Nothing,
        file::DeclaredActions::AllOrNone(true) => Accepts::Everything,
        file::DeclaredActions::Named(file::DeclaredKind::Backup) => Accepts::Backup,
        file::DeclaredActions::Some(file::DeclaredRule { users, directories }) => {
            let directories = directories.map(|all| {
                all.iter().map(|directory| relative_to(source.file, directory)).collect()
            });
            Accepts::Only(Rule { users, directories })
        }
    }
}

/// Validates the configuration built so far, and attributes any error to `key`.
fn check_partial_config(
    source: ConfigText<'_>,
    key: &str,
    place: &Range<usize>,
    config: &Config,
) -> Result<(), Error> {
    config.check().map_err(|error| source.error_at(place, &format!("{key}: {error}")))
}

/// Merges the actions of the main file and of `worker.actions_file`. Only one of the two may have a
/// `[webhook]` table.
pub(super) fn all(
    source: ConfigText<'_>,
    separate: Option<&LoadedLayers>,
    webhook: file::Webhook,
    actions: Actions,
) -> Result<(BTreeMap<String, Action>, Webhooks), Error> {
    let mut all = read(source, actions)?;
    let Some(separate) = separate.map(LoadedLayers::source) else {
        return Ok((all, webhooks(source, webhook)?));
    };
    let separate_tables: file::Actions = separate.parse()?;
    let here = source.file.display();
    if let Some(name) = separate_tables.actions.keys().find(|name| all.contains_key(name.get_ref()))
    {
        let message = format!("the action \"{}\" is also defined in {here}", name.get_ref());
        return Err(separate.error_at(&name.span(), &message));
    }
    all.extend(read(separate, separate_tables.actions)?);
    let none = file::Webhook::default();
    let webhooks = if separate_tables.webhook == none {
        webhooks(source, webhook)?
    } else if webhook == none {
        webhooks(separate, separate_tables.webhook)?
    } else {
        let message = format!("webhook: this table is also defined in {here}; remove one of them");
        return Err(separate.error_at(&(0..0), &message));
    };
    Ok((all, webhooks))
}

/// Validates the actions and returns them by name.
fn read(source: ConfigText<'_>, actions: Actions) -> Result<BTreeMap<String, Action>, Error> {
    let mut read = BTreeMap::new();
    for (name, raw) in actions {
        let place = name.span();
        let name = name.into_inner();
        is_name("action", &name, &place).map_err(|invalid| source.at(&invalid))?;
        if BUILT_IN_ACTIONS.contains(&name.as_str()) {
            let message = format!("\"{name}\" is built in; choose another name for this action");
            return Err(source.error_at(&place, &message));
        }
        let action = action(source, &name, raw)?;
        let mut with_only_this_action = Config::new(source.file.to_owned());
        with_only_this_action.actions.insert(name.clone(), action.clone());
        with_only_this_action
            .check()
            .map_err(|error| source.error_at(&place, &error.to_string()))?;
        read.insert(name, action);
    }
    Ok(read)
}

/// Validates one action. Its working directory is relative to the file that defines it.
pub(super) fn action(
    source: ConfigText<'_>,
    name: &str,
    raw: Spanned<RawAction>,
) -> Result<Action, Error> {
    let mut action = stint_declare::configured_action(name, raw).map_err(|errors| {
        // Configuration errors are reported one at a time.
        let first = errors.first().expect("the list of errors is never empty");
        source.at(first)
    })?;
    if action.dir_in_workspace().is_none() {
        action.working_dir = action.working_dir.map(|dir| relative_to(source.file, &dir));
    }
    Ok(action)
}
