//! A pool of scarce permits with a per-client cap, so that no client can take all of them.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Client;

/// A fixed number of permits, with a limit for each client.
#[derive(Debug)]
pub(crate) struct Quota {
    per_client: usize,
    table: Mutex<Table>,
}

/// One or more permits, which return to the pool when this is dropped.
#[derive(Debug)]
pub(crate) struct QuotaPermit {
    quota: Arc<Quota>,
    client: Client,
    count: usize,
}

/// The reason why no permit is available.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QuotaExceeded {
    /// All permits are in use.
    Total,
    /// The client has reached its limit, which is the contained value.
    PerClient(usize),
}

#[derive(Debug)]
struct Table {
    free: usize,
    /// The number of permits held, for each client that holds any.
    taken: HashMap<Client, usize>,
}

impl Quota {
    /// Creates a pool of `total` permits, of which one client may hold `per_client`.
    pub(crate) fn new(total: usize, per_client: usize) -> Self {
        let table = Table { free: total, taken: HashMap::new() };
        Self { per_client: per_client.max(1), table: Mutex::new(table) }
    }

    pub(crate) fn take(self: &Arc<Self>, client: Client) -> Result<QuotaPermit, QuotaExceeded> {
        self.take_many(client, 1)
    }

    /// Takes `count` permits, or none at all.
    pub(crate) fn take_many(
        self: &Arc<Self>,
        client: Client,
        count: usize,
    ) -> Result<QuotaPermit, QuotaExceeded> {
        let mut table = self.table.lock();
        let own = table.taken.get(&client).copied().unwrap_or(0);
        if own + count > self.per_client {
            return Err(QuotaExceeded::PerClient(self.per_client));
        }
        if table.free < count {
            return Err(QuotaExceeded::Total);
        }
        table.free -= count;
        table.taken.insert(client.clone(), own + count);
        drop(table);
        Ok(QuotaPermit { quota: Arc::clone(self), client, count })
    }
}

impl Drop for QuotaPermit {
    fn drop(&mut self) {
        let mut table = self.quota.table.lock();
        table.free += self.count;
        if let Entry::Occupied(mut taken) = table.taken.entry(self.client.clone()) {
            *taken.get_mut() -= self.count;
            if *taken.get() == 0 {
                taken.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_are_limited_per_client_and_released() {
        let user = |name: &str| Client::User(name.to_owned());
        let quota = Arc::new(Quota::new(3, 2));
        let first = quota.take(user("ann")).unwrap();
        let second = quota.take(user("ann")).unwrap();
        assert_eq!(quota.take(user("ann")).unwrap_err(), QuotaExceeded::PerClient(2));
        let third = quota.take(user("bob")).unwrap();
        assert_eq!(quota.take(user("bob")).unwrap_err(), QuotaExceeded::Total);
        drop(first);
        let again = quota.take(user("bob")).unwrap();
        drop((second, third, again));
        let table = quota.table.lock();
        assert_eq!((table.free, table.taken.len()), (3, 0));
    }
}
