//! Applies the worker's policy to a container's CPUs, shared memory and GPUs.

use stint_declare::{Container, Cpus, Gpus};

use super::Containers;

/// The resources that a container gets on this worker.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) cpus: Option<Cpus>,
    pub(crate) shm_bytes: Option<u64>,
    pub(crate) gpus: Vec<String>,
}

impl Containers {
    pub(crate) fn resources(&self, container: &Container) -> Result<Resources, String> {
        let Container { cpus, shm_bytes, .. } = *container;
        if let Some((cpus, max)) = cpus.zip(self.cpus_max)
            && cpus > max
        {
            return Err(format!(
                "cpus = {cpus} exceeds worker.containers.cpus_max, which is {max}"
            ));
        }
        if let Some((bytes, max)) = shm_bytes.zip(self.shm_bytes_max)
            && bytes > max
        {
            return Err(format!(
                "shm_size exceeds worker.containers.shm_size_max, which is {} MiB",
                max >> 20
            ));
        }
        let gpus = container.gpus.as_ref().map(|gpus| self.select_gpus(gpus)).transpose()?;
        Ok(Resources { cpus: cpus.or(self.cpus_max), shm_bytes, gpus: gpus.unwrap_or_default() })
    }

    fn select_gpus(&self, wanted: &Gpus) -> Result<Vec<String>, String> {
        let selected = match wanted {
            Gpus::All => Some(self.gpus.as_slice()),
            Gpus::First(count) => self.gpus.get(..count.get()),
            Gpus::Named(names) => {
                names.iter().all(|name| self.gpus.contains(name)).then_some(names.as_slice())
            }
        };
        selected.filter(|names| !names.is_empty()).map(<[_]>::to_vec).ok_or_else(|| {
            format!("its gpus are not all in worker.containers.gpus, which is {:?}", self.gpus)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_gpus_are_selected() {
        let containers = Containers { gpus: vec!["2".into(), "3".into()], ..Containers::default() };
        let first = |count: usize| Gpus::First(count.try_into().unwrap());
        let named = |name: &str| Gpus::Named(vec![name.to_owned()]);
        for (wanted, expected) in [
            (Gpus::All, Some("2,3")),
            (first(1), Some("2")),
            (first(3), None),
            (named("3"), Some("3")),
            (named("0"), None),
        ] {
            let selected = containers.select_gpus(&wanted).ok().map(|names| names.join(","));
            assert_eq!(selected.as_deref(), expected, "{wanted:?}");
            assert!(Containers::default().select_gpus(&wanted).is_err());
        }
    }
}
