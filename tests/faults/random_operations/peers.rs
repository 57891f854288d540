//! Sequences for a cluster with `cluster.peers`, whose operator mostly edits files and starts processes.
//!
//! Each seed performs every operation once, in its own order and on its own hosts.

use std::fs;
use std::time::Instant;

use rustix::process::Signal;
use stint_test_rng::Rng;

use super::operator::{DESK, Member, Operator};
use crate::integration::setup::peers::secret;
use crate::support::program::signal;
use crate::support::{print, text};

#[derive(Debug, Clone, Copy)]
enum PeersOperation {
    /// The loss of a disk, possibly while another replica is cut off.
    Wipe,
    /// A change to five replicas, to three, and to five again, for which the removed ones keep their disks.
    Resize,
    RotateSecret,
    /// A backup, and then the loss of all disks.
    WipeAll,
    /// The loss of all voters, and the repair of a standby.
    TakeOver,
}

pub(super) fn run(seed: u64) {
    use PeersOperation::{Resize, RotateSecret, TakeOver, Wipe, WipeAll};
    let (mut rng, began) = (Rng::new(seed), Instant::now());
    let mut operator = Operator::new(seed, &[]);
    for host in DESK..=5 {
        operator.site.prepare_peer(host, &[1, 2, 3]);
    }
    operator.start_peers(&shuffled(&mut rng, vec![1, 2, 3]));
    operator.until("the authority", |operator| {
        let [from, to] = [operator.site.path(1, "data/ca.pem"), operator.site.path(DESK, "ca.pem")];
        fs::copy(from, to).map_err(|error| error.to_string())
    });
    operator.wait_for_peers();
    operator.declare_work(true);
    for operation in shuffled(&mut rng, vec![Wipe, Resize, RotateSecret, WipeAll, TakeOver]) {
        operator.submit_job();
        let hosts = shuffled(&mut rng, operator.running());
        operator.note(&format!("{operation:?} in the order {hosts:?}"));
        match operation {
            Wipe => operator.wipe_peer(hosts[0], rng.one_in(2).then_some(hosts[1])),
            Resize => {
                for _ in 0..3 {
                    let order = shuffled(&mut rng, operator.running());
                    operator.resize(&order, rng.one_in(2));
                    operator.wait_for_peers();
                }
            }
            RotateSecret => operator.rotate_cluster_secret(),
            WipeAll => operator.wipe_all_peers(&hosts),
            TakeOver => operator.take_over(&hosts, *rng.one_of(&[1, 2])),
        }
        operator.wait_for_peers();
    }
    operator.submit_job();
    operator.check_everything();
    print(&format!("seed {seed}: the operations on peers passed in {:.0?}", began.elapsed()));
}

impl Operator {
    pub(super) fn start_peers(&mut self, hosts: &[usize]) {
        for host in hosts {
            self.members.insert(*host, Member::default());
            self.site.serve(*host);
        }
    }

    /// Waits until the running replicas are exactly the voters, and notes their IDs.
    fn wait_for_peers(&mut self) {
        for host in self.running() {
            let id = self.until(&format!("host {host} to see all peers vote"), |operator| {
                let status = operator.status(host)?;
                let size = operator.members.len();
                let members = status["members"].as_array().expect("no members");
                if members.len() != size || status["failuresTolerated"] != size / 2 {
                    return Err(status.to_string());
                }
                operator.call_on(&[host], &["queue", "list"])?;
                let address = operator.address(host);
                let own = members.iter().find(|one| text(&one["clientAddress"]) == address);
                own.map(|one| text(&one["id"]).to_owned()).ok_or(status.to_string())
            });
            self.members.insert(host, Member { id, ..Member::default() });
        }
    }

    fn wipe_peer(&mut self, host: usize, paused: Option<usize>) {
        let paused = paused.map(|other| self.pid(other));
        self.site.wipe(host);
        paused.inspect(|pid| signal(*pid, Signal::STOP));
        self.site.serve(host);
        self.site.wait_for_log(host, "cluster");
        paused.inspect(|pid| signal(*pid, Signal::CONT));
    }

    fn resize(&mut self, hosts: &[usize], kills_first: bool) {
        let list: &[usize] = if hosts.len() == 3 { &[1, 2, 3, 4, 5] } else { &[1, 2, 3] };
        for host in [4, 5] {
            if list.contains(&host) {
                self.site.list_peers(host, list);
                self.start_peers(&[host]);
            } else if self.members.remove(&host).is_some() && kills_first {
                self.site.kill(host);
            }
        }
        for host in hosts.iter().filter(|host| list.contains(host)) {
            self.site.list_peers(*host, list);
        }
        for host in hosts.iter().filter(|host| !list.contains(host) && !kills_first) {
            self.wait_for_exit(*host, "the unlisted replica to exit");
        }
    }

    fn rotate_cluster_secret(&self) {
        for lines in [secret("cluster") + &secret("rotated"), secret("rotated")] {
            for host in 1..=5 {
                self.site.write(host, "cluster.secret", &lines);
            }
        }
    }

    fn wipe_all_peers(&mut self, hosts: &[usize]) {
        for host in &hosts[..2] {
            self.submit_job();
            self.note(&format!("  a backup on host {host}"));
            self.run(&["backup", "--directory", &self.site.path(*host, "backups")]);
        }
        for host in 1..=5 {
            self.site.wipe(host);
        }
        self.start_peers(hosts);
    }
}

fn shuffled<T>(rng: &mut Rng, mut items: Vec<T>) -> Vec<T> {
    items.sort_by_cached_key(|_| rng.next());
    items
}
