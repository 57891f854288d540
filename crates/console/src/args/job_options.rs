//! The options of a job, which `stint job submit` and `stint cron put` share.

use std::collections::BTreeMap;

use clap::Args;
use stint_client::v0;

use super::{amount, duration_text, pair};
use crate::usage::Usage;

/// The parameters of a job, and the flags for the fields of [`stint_core::JobOptions`].
#[derive(Debug, Args)]
pub struct JobFlags {
    /// A job parameter. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    params: Vec<(String, String)>,
    /// Worker capacity that a job uses while it runs. Can be repeated.
    #[arg(long, value_name = "NAME=AMOUNT", value_delimiter = ',', value_parser = amount)]
    capacity: Vec<(String, u64)>,
    /// Number of retries after a failure. 0 disables retries [default: the action's setting].
    #[arg(long, value_name = "COUNT")]
    retries: Option<u32>,
    /// Send SIGTERM when a job has run for this long.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    deadline: Option<String>,
    /// Send SIGKILL this long after SIGTERM.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    stop_timeout: Option<String>,
}

impl JobFlags {
    /// Returns a submission that sets only these options.
    pub fn into_request(self) -> Result<v0::SubmitJobRequest, Usage> {
        let (parameters, capacity) = (parameters(self.params)?, amounts(&self.capacity)?);
        Ok(v0::SubmitJobRequest {
            parameters: (!parameters.is_empty()).then_some(v0::StringMap { entries: parameters }),
            capacity_map: (!capacity.is_empty()).then_some(v0::CapacityMap { entries: capacity }),
            retries: self.retries,
            deadline: self.deadline.unwrap_or_default(),
            stop_timeout: self.stop_timeout.unwrap_or_default(),
            ..Default::default()
        })
    }
}

/// Collects parameters into a map, rejecting duplicate names.
pub fn parameters(given: Vec<(String, String)>) -> Result<BTreeMap<String, String>, Usage> {
    let mut parameters = BTreeMap::new();
    for (name, value) in given {
        if parameters.contains_key(&name) {
            return Err(Usage(format!("the parameter \"{name}\" is given twice")));
        }
        parameters.insert(name, value);
    }
    Ok(parameters)
}

/// Converts capacity amounts to the API's map, rejecting duplicate names.
pub fn amounts(given: &[(String, u64)]) -> Result<BTreeMap<String, i64>, Usage> {
    let mut amounts = BTreeMap::new();
    for (name, amount) in given {
        let too_large = |_| Usage(format!("{name}={amount}: the amount is too large"));
        let amount = i64::try_from(*amount).map_err(too_large)?;
        if amounts.insert(name.clone(), amount).is_some() {
            return Err(Usage(format!("the capacity \"{name}\" is given twice")));
        }
    }
    Ok(amounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_or_oversized_capacity_is_rejected() {
        let given = [("scan".to_owned(), 1), ("scanCheck".to_owned(), 2)];
        assert_eq!(amounts(&given).unwrap().len(), 2);
        let twice = [("scan".to_owned(), 1), ("scan".to_owned(), 2)];
        assert!(amounts(&twice).unwrap_err().to_string().contains("twice"));
        assert!(amounts(&[("scan".to_owned(), u64::MAX)]).is_err());
    }
}
