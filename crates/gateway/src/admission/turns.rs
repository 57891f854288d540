//! A fair semaphore. Waiting clients are served round-robin, regardless of how many requests each has queued.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Client;

/// A fixed number of work slots. A request never waits while a slot that its client may use is free.
#[derive(Debug)]
pub(crate) struct Turns {
    /// The maximum number of slots that one client may hold.
    each: usize,
    line: Mutex<Backlog>,
}

/// A held slot. Dropping it passes it to the client that has waited the longest.
#[derive(Debug)]
pub(crate) struct Turn {
    /// `None` only once the slot has been released.
    place: Option<(Arc<Turns>, Arc<Client>)>,
}

#[derive(Debug)]
struct Backlog {
    free: usize,
    /// The number of slots held, for each client that holds any.
    held: HashMap<Arc<Client>, usize>,
    /// The last sequence number issued.
    last: u64,
    waiting: HashMap<Arc<Client>, Waiting>,
    /// The waiting clients, by position.
    order: BTreeMap<u64, Arc<Client>>,
}

/// One client's waiting requests, oldest first. Never empty.
#[derive(Debug)]
struct Waiting {
    /// The client's key in `order`.
    place: u64,
    requests: BTreeMap<u64, oneshot::Sender<Turn>>,
}

/// Removes a waiting request from the queue when it is canceled.
struct Ticket {
    turns: Arc<Turns>,
    client: Arc<Client>,
    number: u64,
}

impl Turns {
    /// Creates slots that a single client may use up.
    pub(crate) fn new(places: usize) -> Self {
        Self::with(places.max(1), places.max(1))
    }

    /// Creates slots of which no single client may hold the last one. With slow work, even the next request
    /// in line would otherwise wait a long time.
    pub(crate) fn leaving_one(places: usize) -> Self {
        Self::with(places.max(1), places.saturating_sub(1).max(1))
    }

    fn with(places: usize, each: usize) -> Self {
        let (held, waiting, order) = (HashMap::new(), HashMap::new(), BTreeMap::new());
        Self { each, line: Mutex::new(Backlog { free: places, held, last: 0, waiting, order }) }
    }

    /// Waits for a slot. Cancel safe.
    pub(crate) async fn take(self: &Arc<Self>, client: &Client) -> Turn {
        let (ticket, given) = {
            let mut line = self.line.lock();
            if line.free > 0 && line.held_by(client) < self.each {
                let client = Arc::new(client.clone());
                line.free -= 1;
                line.hold(&client);
                return Turn { place: Some((Arc::clone(self), client)) };
            }
            let (given, receiver) = oneshot::channel();
            let (client, number) = line.join(client, given);
            (Ticket { turns: Arc::clone(self), client, number }, receiver)
        };
        let turn = given.await;
        drop(ticket);
        turn.expect("a sender is dropped only after its request is canceled")
    }
}

impl Backlog {
    fn held_by(&self, client: &Client) -> usize {
        self.held.get(client).copied().unwrap_or(0)
    }

    fn hold(&mut self, client: &Arc<Client>) {
        *self.held.entry(Arc::clone(client)).or_default() += 1;
    }

    fn release(&mut self, client: &Client) {
        let Some(count) = self.held.get_mut(client) else { return };
        *count -= 1;
        if *count == 0 {
            self.held.remove(client);
        }
    }

    /// Queues a request behind its client's others. A client that was not waiting joins at the back.
    fn join(&mut self, client: &Client, request: oneshot::Sender<Turn>) -> (Arc<Client>, u64) {
        self.last += 1;
        let number = self.last;
        let client = match self.waiting.get_key_value(client) {
            Some((client, _)) => Arc::clone(client),
            None => Arc::new(client.clone()),
        };
        let order = &mut self.order;
        let waiting = self.waiting.entry(Arc::clone(&client)).or_insert_with(|| {
            order.insert(number, Arc::clone(&client));
            Waiting { place: number, requests: BTreeMap::new() }
        });
        waiting.requests.insert(number, request);
        (client, number)
    }

    /// Pops the oldest request of the first waiting client and moves that client to the back. Clients at
    /// their limit are skipped; there are few, because the limit is nearly all slots.
    fn next(&mut self, each: usize) -> Option<(oneshot::Sender<Turn>, Arc<Client>)> {
        let may_have = |client: &Arc<Client>| self.held_by(client) < each;
        let (place, _) = self.order.iter().find(|(_, client)| may_have(client))?;
        let place = *place;
        let client = self.order.remove(&place).expect("the key was just found");
        let waiting = self.waiting.get_mut(&client).expect("every client in `order` is waiting");
        let (_, request) = waiting.requests.pop_first().expect("a waiting client has a request");
        if waiting.requests.is_empty() {
            self.waiting.remove(&client);
        } else {
            self.last += 1;
            waiting.place = self.last;
            self.order.insert(self.last, Arc::clone(&client));
        }
        self.hold(&client);
        Some((request, client))
    }

    /// Removes a request if it is still queued.
    fn leave(&mut self, client: &Client, number: u64) {
        let Some(waiting) = self.waiting.get_mut(client) else { return };
        waiting.requests.remove(&number);
        if waiting.requests.is_empty() {
            self.order.remove(&waiting.place);
            self.waiting.remove(client);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Some((turns, mut client)) = self.place.take() else { return };
        loop {
            let next = {
                let mut line = turns.line.lock();
                line.release(&client);
                let next = line.next(turns.each);
                if next.is_none() {
                    line.free += 1;
                }
                next
            };
            let Some((request, whose)) = next else { return };
            client = whose;
            match request.send(Turn { place: Some((Arc::clone(&turns), Arc::clone(&client))) }) {
                Ok(()) => return,
                // The request was just canceled, so offer the slot to the next one.
                Err(mut turn) => turn.place = None,
            }
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.turns.line.lock().leave(&self.client, self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::future::join_all;
    use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};

    use super::*;

    fn client(n: u32) -> Client {
        Client::new(None, Ipv4Addr::from(n).into())
    }

    fn is_empty(turns: &Turns, free: usize) -> bool {
        let line = turns.line.lock();
        let is_held = !line.held.is_empty();
        line.free == free
            && line.waiting.is_empty()
            && line.order.is_empty()
            && is_held == (free == 0)
    }

    #[tokio::test]
    async fn waiting_clients_are_served_round_robin() {
        let turns = Arc::new(Turns::new(1));
        let held = turns.take(&client(1)).await;
        let mut waiting = FuturesUnordered::new();
        let wait = async |n: u32, turns: Arc<Turns>| (n, turns.take(&client(n)).await);
        for _ in 0..1_000 {
            waiting.push(wait(1, Arc::clone(&turns)));
        }
        assert!(waiting.next().now_or_never().is_none(), "the only slot is held");
        for _ in 0..3 {
            waiting.push(wait(2, Arc::clone(&turns)));
        }
        assert!(waiting.next().now_or_never().is_none());
        drop(held);
        let mut served = Vec::new();
        while let Some((n, turn)) = waiting.next().await {
            served.push(n);
            drop(turn);
        }
        assert_eq!(served[..8], [1, 2, 1, 2, 1, 2, 1, 1], "alternating while both wait");
        assert_eq!(served.len(), 1_003);
        assert!(is_empty(&turns, 1));
    }

    #[tokio::test]
    async fn a_lone_client_can_use_every_slot() {
        let turns = Arc::new(Turns::new(8));
        let client = client(1);
        let held = join_all((0..8).map(|_| turns.take(&client))).await;
        assert!(turns.take(&client).now_or_never().is_none());
        drop(held);
        assert!(is_empty(&turns, 8));
    }

    #[tokio::test]
    async fn reserved_slot_stays_free_for_other_clients() {
        let turns = Arc::new(Turns::leaving_one(3));
        let (loud, quiet) = (client(1), client(2));
        let first = turns.take(&loud).await;
        let second = turns.take(&loud).await;
        let mut waiting: Vec<_> = (0..100).map(|_| Box::pin(turns.take(&loud))).collect();
        assert!(waiting.iter_mut().all(|turn| turn.as_mut().now_or_never().is_none()));
        for _ in 0..3 {
            drop(turns.take(&quiet).now_or_never().expect("the reserved slot"));
        }
        assert!(waiting.iter_mut().all(|turn| turn.as_mut().now_or_never().is_none()));
        // The busy client gets a slot as soon as it releases one of its own.
        drop(first);
        let mut given = waiting.iter_mut().filter_map(|turn| turn.as_mut().now_or_never());
        let third = given.next().expect("the released slot");
        assert!(given.next().is_none());
        drop((waiting, second, third));
        assert!(is_empty(&turns, 3));
        assert_eq!(Turns::leaving_one(1).each, 1, "a single slot cannot be reserved");
    }

    #[tokio::test]
    async fn canceled_waiters_do_not_leak_slots() {
        let turns = Arc::new(Turns::new(1));
        let held = turns.take(&client(0)).await;
        for n in 0..10_000 {
            assert!(turns.take(&client(n % 100)).now_or_never().is_none());
        }
        assert!(is_empty(&turns, 0));
        // A request that is granted a slot but dropped before it is polled again.
        let client_1 = client(1);
        let mut late = Box::pin(turns.take(&client_1));
        assert!(late.as_mut().now_or_never().is_none());
        drop(held);
        assert!(!is_empty(&turns, 1));
        drop(late);
        assert!(is_empty(&turns, 1));
        assert!(turns.take(&client(2)).now_or_never().is_some());
    }
}
