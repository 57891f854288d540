//! A fair semaphore. Waiting clients are served round-robin, regardless of how many requests each has queued.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Client;

/// A fixed number of work slots. A request never waits while a slot that its client may use is free.
#[derive(Debug)]
pub(crate) struct FairSlots {
    queue: Mutex<WaitQueue>,
}

/// A held slot. Dropping it passes it to the client that has waited the longest.
#[derive(Debug)]
pub(crate) struct Slot {
    /// `None` only once the slot has been released.
    owner: Option<(Arc<FairSlots>, Arc<Client>)>,
}

#[derive(Debug, Default)]
struct WaitQueue {
    free: usize,
    /// The most slots that one client may hold while it is alone, and while others are active.
    alone_max: usize,
    shared_max: usize,
    /// The grants left until a client counts as alone again. They bridge the gaps between another client's requests.
    shared_grants: usize,
    /// The number of slots held, for each client that holds any.
    held: HashMap<Arc<Client>, usize>,
    /// The last sequence number issued.
    last: u64,
    waiting: HashMap<Arc<Client>, ClientQueue>,
    /// The waiting clients, by position.
    order: BTreeMap<u64, Arc<Client>>,
}

/// One client's waiting requests, oldest first. Never empty.
#[derive(Debug)]
struct ClientQueue {
    /// The client's key in `order`.
    position: u64,
    requests: BTreeMap<u64, oneshot::Sender<Slot>>,
}

/// Removes a waiting request from the queue when it is canceled.
struct Ticket {
    slots: Arc<FairSlots>,
    client: Arc<Client>,
    number: u64,
}

impl FairSlots {
    /// Creates slots that a single client may use up. While others are active it gets half, because their requests
    /// also queue behind its work in progress, in the log and for the CPUs.
    pub(crate) fn new(slots: usize) -> Self {
        Self::with(slots, slots, slots / 2)
    }

    /// Creates slots of which no single client may hold the last one. With slow work, even the next request
    /// in line would otherwise wait a long time.
    pub(crate) fn with_one_reserved(slots: usize) -> Self {
        Self::with(slots, slots.saturating_sub(1), slots.saturating_sub(1))
    }

    fn with(slots: usize, alone_max: usize, shared_max: usize) -> Self {
        let [free, alone_max, shared_max] = [slots, alone_max, shared_max].map(|it| it.max(1));
        Self {
            queue: Mutex::new(WaitQueue { free, alone_max, shared_max, ..WaitQueue::default() }),
        }
    }

    /// Waits for a slot. Cancel safe.
    pub(crate) async fn take(self: &Arc<Self>, client: &Client) -> Slot {
        let (ticket, granted) = {
            let mut queue = self.queue.lock();
            if queue.free > 0 && queue.is_eligible(client) {
                let client = Arc::new(client.clone());
                queue.hold(&client);
                return Slot { owner: Some((Arc::clone(self), client)) };
            }
            let (granted, receiver) = oneshot::channel();
            let (client, number) = queue.join(client, granted);
            (Ticket { slots: Arc::clone(self), client, number }, receiver)
        };
        let slot = granted.await;
        drop(ticket);
        slot.expect("a sender is dropped only after its request is canceled")
    }
}

impl WaitQueue {
    fn is_eligible(&self, client: &Client) -> bool {
        let max = if self.shared_grants > 0 { self.shared_max } else { self.alone_max };
        self.held.get(client).is_none_or(|held| *held < max)
    }

    fn hold(&mut self, client: &Arc<Client>) {
        *self.held.entry(Arc::clone(client)).or_default() += 1;
        self.free -= 1;
        self.shared_grants =
            if self.held.len() > 1 { self.alone_max } else { self.shared_grants.saturating_sub(1) };
    }

    fn release(&mut self, client: &Client) {
        let Some(count) = self.held.get_mut(client) else { return };
        self.free += 1;
        *count -= 1;
        if *count == 0 {
            self.held.remove(client);
        }
    }

    /// Queues a request behind its client's others. A client that was not waiting joins at the back.
    fn join(&mut self, client: &Client, request: oneshot::Sender<Slot>) -> (Arc<Client>, u64) {
        self.last += 1;
        let number = self.last;
        let client = match self.waiting.get_key_value(client) {
            Some((client, _)) => Arc::clone(client),
            None => Arc::new(client.clone()),
        };
        let order = &mut self.order;
        let waiting = self.waiting.entry(Arc::clone(&client)).or_insert_with(|| {
            order.insert(number, Arc::clone(&client));
            ClientQueue { position: number, requests: BTreeMap::new() }
        });
        waiting.requests.insert(number, request);
        (client, number)
    }

    /// Pops the oldest request of the first waiting client and moves that client to the back. Clients at
    /// their limit are skipped; there are few, because the limit is at least half the slots.
    fn next(&mut self) -> Option<(oneshot::Sender<Slot>, Arc<Client>)> {
        if self.free == 0 {
            return None;
        }
        let (position, _) = self.order.iter().find(|(_, client)| self.is_eligible(client))?;
        let position = *position;
        let client = self.order.remove(&position).expect("the key was just found");
        let waiting = self.waiting.get_mut(&client).expect("every client in `order` is waiting");
        let (_, request) = waiting.requests.pop_first().expect("a waiting client has a request");
        if waiting.requests.is_empty() {
            self.waiting.remove(&client);
        } else {
            self.last += 1;
            waiting.position = self.last;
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
            self.order.remove(&waiting.position);
            self.waiting.remove(client);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let Some((slots, client)) = self.owner.take() else { return };
        let mut released = Some(client);
        // A client that is alone again may get several slots at once.
        loop {
            let next = {
                let mut queue = slots.queue.lock();
                if let Some(client) = released.take() {
                    queue.release(&client);
                }
                queue.next()
            };
            let Some((request, client)) = next else { return };
            if let Err(mut slot) = request.send(Slot { owner: Some((Arc::clone(&slots), client)) })
            {
                // The request was just canceled, so offer the slot to the next one.
                released = slot.owner.take().map(|(_, client)| client);
            }
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.slots.queue.lock().leave(&self.client, self.number);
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

    fn is_empty(slots: &FairSlots, free: usize) -> bool {
        let queue = slots.queue.lock();
        let is_held = !queue.held.is_empty();
        queue.free == free
            && queue.waiting.is_empty()
            && queue.order.is_empty()
            && is_held == (free == 0)
    }

    #[tokio::test]
    async fn waiting_clients_are_served_round_robin() {
        let slots = Arc::new(FairSlots::new(1));
        let held = slots.take(&client(1)).await;
        let mut waiting = FuturesUnordered::new();
        let wait = async |n: u32, slots: Arc<FairSlots>| (n, slots.take(&client(n)).await);
        for _ in 0..1_000 {
            waiting.push(wait(1, Arc::clone(&slots)));
        }
        assert!(waiting.next().now_or_never().is_none(), "the only slot is held");
        for _ in 0..3 {
            waiting.push(wait(2, Arc::clone(&slots)));
        }
        assert!(waiting.next().now_or_never().is_none());
        drop(held);
        let mut served = Vec::new();
        while let Some((n, slot)) = waiting.next().await {
            served.push(n);
            drop(slot);
        }
        assert_eq!(served[..8], [1, 2, 1, 2, 1, 2, 1, 1], "alternating while both wait");
        assert_eq!(served.len(), 1_003);
        assert!(is_empty(&slots, 1));
    }

    #[tokio::test]
    async fn a_lone_client_can_use_every_slot() {
        let slots = Arc::new(FairSlots::new(8));
        let client = client(1);
        let held = join_all((0..8).map(|_| slots.take(&client))).await;
        assert!(slots.take(&client).now_or_never().is_none());
        drop(held);
        assert!(is_empty(&slots, 8));
    }

    #[tokio::test]
    async fn reserved_slot_stays_free_for_other_clients() {
        let slots = Arc::new(FairSlots::with_one_reserved(3));
        let (heavy, light) = (client(1), client(2));
        let first = slots.take(&heavy).await;
        let second = slots.take(&heavy).await;
        let mut waiting: Vec<_> = (0..100).map(|_| Box::pin(slots.take(&heavy))).collect();
        assert!(waiting.iter_mut().all(|slot| slot.as_mut().now_or_never().is_none()));
        for _ in 0..3 {
            drop(slots.take(&light).now_or_never().expect("the reserved slot"));
        }
        assert!(waiting.iter_mut().all(|slot| slot.as_mut().now_or_never().is_none()));
        // The busy client gets a slot as soon as it releases one of its own.
        drop(first);
        let mut granted = waiting.iter_mut().filter_map(|slot| slot.as_mut().now_or_never());
        let third = granted.next().expect("the released slot");
        assert!(granted.next().is_none());
        drop((waiting, second, third));
        assert!(is_empty(&slots, 3));
        assert_eq!(
            FairSlots::with_one_reserved(1).queue.lock().alone_max,
            1,
            "a single slot cannot be reserved"
        );
    }

    #[tokio::test]
    async fn canceled_waiters_do_not_leak_slots() {
        let slots = Arc::new(FairSlots::new(1));
        let held = slots.take(&client(0)).await;
        for n in 0..10_000 {
            assert!(slots.take(&client(n % 100)).now_or_never().is_none());
        }
        assert!(is_empty(&slots, 0));
        // A request that is granted a slot but dropped before it is polled again.
        let client_1 = client(1);
        let mut late = Box::pin(slots.take(&client_1));
        assert!(late.as_mut().now_or_never().is_none());
        drop(held);
        assert!(!is_empty(&slots, 1));
        drop(late);
        assert!(is_empty(&slots, 1));
        assert!(slots.take(&client(2)).now_or_never().is_some());
    }

    #[test]
    fn a_client_holds_half_the_slots_until_it_is_alone_again() {
        let slots = Arc::new(FairSlots::new(8));
        let (busy, quiet) = (client(1), client(2));
        let other = slots.take(&quiet).now_or_never().expect("a free slot");
        let mut waiting: Vec<_> = (0..100).map(|_| Box::pin(slots.take(&busy))).collect();
        let mut held = Vec::new();
        // Ends one request, and returns how many slots the busy client then holds.
        let mut step = || {
            held.pop();
            waiting.retain_mut(|it| it.now_or_never().map(|slot| held.push(slot)).is_none());
            held.len()
        };
        assert_eq!([(); 20].map(|()| step()), [4; 20]);
        drop(other);
        assert_eq!([(); 10].map(|()| step()), [4, 4, 4, 4, 4, 4, 4, 8, 8, 8]);
    }
}
