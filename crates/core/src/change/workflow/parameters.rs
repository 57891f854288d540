//! Builds the parameters of a step or an item from the parameters and results of its run.

use std::collections::BTreeMap;

use crate::change::workflow::{description, version, workspace};
use crate::record::bounds::count;
use crate::record::{
    BoundTemplate, Declaration, Job, JobSpec, JsonReader, Names, Parameters, Phrase, Scope, Step,
    StepKind, StepVersion, ValueRules, limits,
};
use crate::state::State;

/// The parameters of a step, in which only `{item}` is left to fill in.
pub(super) struct StepParameters {
    all: BTreeMap<String, BoundTemplate>,
    encodings: BTreeMap<String, String>,
    /// The encoding of the list that the items come from.
    list_encoding: Option<String>,
    version: Option<StepVersion>,
    values: ValueRules,
}

/// The validated spec of a step or an item.
pub(super) struct Filled {
    spec: JobSpec,
    from_config: Names,
    version: Option<StepVersion>,
}

/// Returns the values that the templates of a run refer to.
pub(super) fn scope<'a>(state: &State, run: &'a Job) -> Option<Scope<'a>> {
    Some(Scope {
        run: run.workflow_run()?,
        parameters: run.spec.parameters.as_ref(),
        time: run.scheduled_time(),
        level: state.level,
    })
}

/// Returns the size of everything that building and validating the parameters of a step reads, besides results.
pub(super) fn input_bytes(state: &State, run: &Job, step: &Step) -> u64 {
    let declared =
        state.offer(&step.action).into_iter().flat_map(|it| it.declarations.parameters.values());
    count(step.bytes() + declared.map(Declaration::bytes).sum::<usize>())
        + run.spec.parameters.as_ref().map_or(0, Parameters::memory_bytes)
}

impl StepParameters {
    /// Fills in the parameters of `job`, which is a blocked step or a fan-out.
    pub(super) fn bind(
        state: &State,
        scope: Scope<'_>,
        job: &Job,
        step: &Step,
    ) -> Result<Self, Phrase> {
        workspace::check_worker(state, job)?;
        let (step, version) = version::fitting(state, job, step)?;
        let (mut reader, values) = (JsonReader::default(), state.value_rules(&job.spec.action));
        let inherited = scope.parameters.filter(|_| step.kind == StepKind::Command);
        let encodings = inherited.into_iter().flat_map(Parameters::encodings);
        let mut encodings: BTreeMap<_, _> = encodings
            .filter(|(name, _)| !step.parameters.contains_key(*name))
            .map(|(name, text)| (name.to_owned(), text.to_owned()))
            .collect();
        let mut all: BTreeMap<_, _> = inherited
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.to_owned(), BoundTemplate::literal(value)))
            .collect();
        let mut bytes = 0;
        for (name, template) in &step.parameters {
            // The worker replaces the reference to gathered results by the path of their file.
            let bound = if scope.run.workflow.gathered_by(template).is_some() {
                BoundTemplate::literal(template.text())
            } else {
                template
                    .bind(scope, &mut reader, values)
                    .map_err(|problem| Phrase::in_parameter(name, problem))?
            };
            bytes += bound.text_bytes();
            let declared = step.encodings.get(name).cloned();
            if let Some(text) = declared.or_else(|| template.encoding(scope, &mut reader)) {
                bytes += text.len();
                encodings.insert(name.clone(), text);
            }
            check_size(bytes, values)?;
            all.insert(name.clone(), bound);
        }
        let list_encoding =
            step.for_each.as_ref().and_then(|it| it.items.encoding(scope, &mut reader));
        Ok(Self { all, encodings, list_encoding, version, values })
    }

    /// Returns about the most text that [`Self::fill`] builds for an item. It may build that much and then fail.
    pub(super) fn expanded_bytes(&self, item: &str) -> u64 {
        let sizes = self.all.values().map(|one| one.text_bytes() + one.item_count() * item.len());
        let encodings = self.encodings.values().chain(&self.list_encoding).map(String::len);
        let most = self.values.parameter_bytes_max().max(limits::ITEM_LIST_BYTES_MAX);
        count(sizes.chain(encodings).sum::<usize>().min(most))
    }

    /// Adds the parameters to the defaults of a step's job, and validates them like those of a submission. `item` is
    /// the JSON text of the item, or empty.
    pub(super) fn fill(&self, state: &State, job: &Job, item: &str) -> Result<Filled, Phrase> {
        let mut spec = job.spec.clone();
        let code_version = job.step().and_then(|link| link.context.code_version);
        if self.all.is_empty() {
            // The defaults belong to the code, so they get no version.
            let mut own = Parameters::new();
            if own.record_version(code_version) {
                spec.parameters.get_or_insert_default().overlay(&own);
            }
        } else {
            let mut all = spec.parameters.as_ref().map_or_default(BTreeMap::from);
            let (mut bytes, mut reader) = (0, JsonReader::default());
            let mut encodings = Vec::new();
            let of_item = self.list_encoding.as_deref().zip(job.step().and_then(|link| link.item));
            for (name, template) in &self.all {
                let value = template
                    .expand(item, &mut reader, self.values)
                    .map_err(|problem| Phrase::in_parameter(name, problem))?;
                let encoding = of_item
                    .and_then(|(list, index)| {
                        template.item_encoding(list, index, item, &mut reader)
                    })
                    .or_else(|| self.encodings.get(name).cloned());
                bytes += value.len() + encoding.as_ref().map_or(0, String::len);
                check_size(bytes, self.values)?;
                all.insert(name.clone(), value);
                encodings.extend(encoding.map(|text| (name, text)));
            }
            let all = spec.parameters.insert(all.into());
            for (name, text) in encodings {
                all.set_encoding(name, &text);
            }
            all.record_version(code_version);
        }
        if let Some(problem) = description::of_invalid_parameters(state, &spec) {
            return Err(problem);
        }
        let defaulted = job.from_config.iter().filter(|name| !self.all.contains_key(*name));
        Ok(Filled {
            spec,
            from_config: defaulted.map(str::to_owned).collect(),
            version: self.version,
        })
    }
}

impl Filled {
    pub(super) fn memory_bytes(&self) -> u64 {
        self.spec.parameters.as_ref().map_or(0, Parameters::memory_bytes)
    }

    pub(super) fn apply_to(self, job: &mut Job) {
        (job.spec, job.from_config) = (self.spec, self.from_config);
        if let Some(link) = &mut job.flow_mut().step {
            link.context.version = self.version;
        }
    }
}

fn check_size(bytes: usize, values: ValueRules) -> Result<(), Phrase> {
    let most = values.parameter_bytes_max();
    if bytes > most { Err(Phrase::parameters_too_large(most)) } else { Ok(()) }
}
