//! Simulates a separate host for each replica, with a network that can be cut and a wall clock that can be
//! set. Needs root, `ip`, `nsenter` and libfaketime, and `iptables` for selective packet loss.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::faketime;
use super::program::under_test;

/// Number of /24 subnets in 198.18.0.0/15, the range reserved for testing.
const NETS: u32 = 512;

/// The hosts of one cluster, on their own subnet. Dropping this removes them.
#[derive(Debug)]
pub(crate) struct Hosts {
    bridge: String,
    net: u32,
    /// The files that hold each host's clock offset.
    clocks: Vec<PathBuf>,
}

impl Hosts {
    /// Creates `count` hosts on subnet `net` (below 512), or on the next free one. A killed test leaves its
    /// subnet behind.
    pub(crate) fn new(net: u32, count: usize, dir: &Path) -> Self {
        let clocks = (0..count).map(|i| dir.join(format!("clock-{i}"))).collect();
        let net = (0..NETS).map(|next| (net + next) % NETS).find(|net| try_claim(*net));
        let net = net.expect("no free subnet");
        let hosts = Self { bridge: bridge(net), net, clocks };
        let Self { bridge, .. } = &hosts;
        ip(&["address", "add", &format!("{}/24", hosts.host(253)), "dev", bridge]);
        ip(&["link", "set", bridge, "up"]);
        for i in 0..count {
            let (namespace, veth) = (hosts.namespace(i), hosts.veth(i));
            ip(&["netns", "add", &namespace]);
            ip(&[
                "link", "add", &veth, "type", "veth", "peer", "name", "eth0", "netns", &namespace,
            ]);
            ip(&["link", "set", &veth, "master", bridge, "up"]);
            let address = format!("{}/24", hosts.host(i));
            ip(&["-n", &namespace, "address", "add", &address, "dev", "eth0"]);
            ip(&["-n", &namespace, "link", "set", "lo", "up"]);
            ip(&["-n", &namespace, "link", "set", "eth0", "up"]);
            hosts.set_clock(i, 0);
        }
        hosts
    }

    /// Returns the IP address of host `i`.
    pub(crate) fn host(&self, i: usize) -> String {
        format!("198.{}.{}.{}", 18 + self.net / 256, self.net % 256, i + 1)
    }

    /// Returns a command that runs the program under test on host `i`.
    pub(crate) fn command(&self, i: usize) -> Command {
        let mut command = self.enter(i);
        if self.clocks[i].exists() {
            command.arg("env").args(faketime::variables(&self.clocks[i]));
        }
        command.arg(under_test());
        command
    }

    /// Returns a command prefix for host `i`. The caller appends the program.
    pub(crate) fn enter(&self, i: usize) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", self.namespace(i)));
        command
    }

    /// Takes the network link of host `i` down.
    pub(crate) fn disconnect(&self, i: usize) {
        ip(&["link", "set", &self.veth(i), "down"]);
    }

    /// Brings the link back up.
    pub(crate) fn reconnect(&self, i: usize) {
        ip(&["link", "set", &self.veth(i), "up"]);
    }

    /// Drops packets that host `i` receives from host `to`.
    pub(crate) fn drop_incoming(&self, i: usize, from: usize) {
        self.filter(i, &["-A", "INPUT", "-s", &self.host(from), "-j", "DROP"]);
    }

    /// Drops packets that host `i` sends to host `to`.
    pub(crate) fn drop_outgoing(&self, i: usize, to: usize) {
        self.filter(i, &["-A", "OUTPUT", "-d", &self.host(to), "-j", "DROP"]);
    }

    /// Drops the packets of connections that host `from` opens to this address of host `i`.
    pub(crate) fn block_port(&self, i: usize, from: usize, address: &str) {
        let (_, port) = address.rsplit_once(':').expect("no port");
        self.filter(
            i,
            &["-A", "INPUT", "-s", &self.host(from), "-p", "tcp", "--dport", port, "-j", "DROP"],
        );
    }

    /// Drops each packet to host `i` with this probability, including packets from clients.
    pub(crate) fn drop_randomly(&self, i: usize, probability: &str) {
        let random = ["-m", "statistic", "--mode", "random", "--probability", probability];
        self.filter(i, &[&["-A", "INPUT"], random.as_slice(), &["-j", "DROP"]].concat());
    }

    /// Removes all packet filters of host `i`.
    pub(crate) fn clear_filters(&self, i: usize) {
        self.filter(i, &["-F"]);
    }

    fn filter(&self, i: usize, rule: &[&str]) {
        let net = format!("--net=/run/netns/{}", self.namespace(i));
        let mut command = Command::new("nsenter");
        let output = command.args([&net, "iptables", "-w"]).args(rule).output();
        let output = output.expect("needs nsenter and iptables");
        assert!(output.status.success(), "{command:?}: {output:?}");
    }

    /// Sets the wall clock of host `i` to this offset from the real time.
    pub(crate) fn set_clock(&self, i: usize, offset_seconds: i64) {
        faketime::set(&self.clocks[i], offset_seconds);
    }

    /// Makes processes started from now on use the real clock, which is cheaper.
    pub(crate) fn use_real_clocks(&self) {
        self.clocks.iter().for_each(|file| fs::remove_file(file).expect("I/O error"));
    }

    fn namespace(&self, i: usize) -> String {
        format!("{}-{i}", self.bridge)
    }

    /// Returns the name of the bridge's end of the host's veth pair.
    fn veth(&self, i: usize) -> String {
        format!("{}v{i}", self.bridge)
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for i in 0..self.clocks.len() {
            // Deleting the namespace would also delete the link, but only asynchronously.
            try_ip(&["link", "delete", &self.veth(i)]).ok();
            try_ip(&["netns", "delete", &self.namespace(i)]).ok();
        }
        // Delete the bridge last, because that releases all these names to the next test.
        try_ip(&["link", "delete", &self.bridge]).ok();
    }
}

fn bridge(net: u32) -> String {
    format!("stint-{net}")
}

/// Tries to claim a subnet by creating its bridge. Returns false if another test has it.
fn try_claim(net: u32) -> bool {
    let args = ["link", "add", &bridge(net), "type", "bridge"];
    match try_ip(&args) {
        Ok(()) => true,
        Err(stderr) if stderr.contains("File exists") => false,
        Err(stderr) => panic!("ip {}: {stderr}", args.join(" ")),
    }
}

fn ip(args: &[&str]) {
    if let Err(stderr) = try_ip(args) {
        panic!("ip {}: {stderr}", args.join(" "));
    }
}

fn try_ip(args: &[&str]) -> Result<(), String> {
    let output = Command::new("ip").args(args).output().expect("needs ip (iproute2)");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() { Ok(()) } else { Err(stderr) }
}
