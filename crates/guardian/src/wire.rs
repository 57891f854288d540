//! The protocol between a worker and a guardian: packets over a socket pair.
//!
//! Both are from the same build (`protocol`), so packets have no version.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::retry_on_intr;
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketFlags, SocketType, recv, recvmsg, send, sendmsg,
    socketpair,
};
use rustix::process::Pid;

use crate::clock::Boottime;
use crate::limits::PACKET_BYTES_MAX;

pub(crate) mod protocol;

/// A message from the worker to a guardian.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// The next chunk of the encoded launch.
    Launch(Vec<u8>),
    /// The launch is complete. The packet carries the run's stdout, stderr and optional stdin.
    Start,
    /// The new lease deadline.
    Renew(Boottime),
    /// Send SIGTERM.
    Terminate,
    /// Send SIGKILL to all processes of the run.
    Kill,
    /// Stop guarding the processes that have outlived the first one, and report them as gone.
    Release,
    /// Send SIGSTOP to a warm (reusable) process that has finished its job, unless it has left other processes.
    Pause,
    /// Continue a warm process for its next job.
    Resume,
    /// The PID and start time of the container's first process.
    WatchContainer(Pid, u64),
}

/// A message from a guardian to the worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The job's program may run from now on. A process sends this itself, without a PID, before it executes the
    /// program. Outside a PID namespace, the guardian then repeats it with the PID.
    Started(Option<Pid>),
    /// The program could not start, for this reason.
    Failed(String),
    /// The guardian could not prepare the run, for this reason. The job is not at fault, and has not started.
    NotReady(String),
    /// The first process has exited. Its descendants run until the worker orders the kill.
    Ended(ProcessExit),
    /// The processes that were still running when the worker ordered the kill.
    Leftovers(String),
    /// All processes of the run have exited without being killed. The cleanup that follows can block.
    Empty,
    /// All processes of the run are gone, and the guardian exits.
    Gone,
    /// All processes of the run are gone, and the guardian can be reused.
    Reusable,
    /// Whether a warm process was stopped to wait for its next job.
    Paused(bool),
    /// The OOM killer killed a process of the run. Precedes [`Report::Ended`].
    OutOfMemory,
    /// The guardian traces the container, or the container has already exited.
    Fenced,
    /// The guardian cannot trace the container, so the container could outlive it. Holds the OS error.
    Unfenced(String),
    /// The job's resource use so far. The last one precedes the report that ends the job.
    Used(Usage),
}

/// Ancillary buffer space for the three standard streams, and a forked guardian's socket and executable.
const FILES_BYTES: usize = rustix::cmsg_space!(ScmRights(5));

/// The exit status of a run's first process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessExit {
    pub termination: Termination,
    /// Whether the guardian had signaled the process at the worker's request.
    pub was_signaled: bool,
    /// Whether the guardian killed it because the lease expired.
    pub is_expired: bool,
}

/// The resources that a job's processes have used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    pub cpu_us: u64,
    pub peak_memory_bytes: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
}

/// How a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Termination {
    Code(i32),
    Signal(i32),
}

/// Creates a connected, close-on-exec socket pair.
pub fn pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?)
}

/// Sends one packet atomically. Blocks on a full socket only if `blocking`.
pub fn send_packet(socket: impl AsFd, packet: &[u8], blocking: bool) -> io::Result<()> {
    let wait = if blocking { SendFlags::empty() } else { SendFlags::DONTWAIT };
    retry_on_intr(|| send(&socket, packet, SendFlags::NOSIGNAL | wait))?;
    Ok(())
}

/// Receives one packet, or `None` if the peer has closed. Blocks only if `blocking`.
pub fn receive_packet(socket: impl AsFd, blocking: bool) -> io::Result<Option<Vec<u8>>> {
    receive_with_files(socket, blocking, &mut Vec::new())
}

/// Receives one packet, and appends its descriptors to `files`.
pub(crate) fn receive_with_files(
    socket: impl AsFd,
    blocking: bool,
    files: &mut Vec<OwnedFd>,
) -> io::Result<Option<Vec<u8>>> {
    let wait = if blocking { RecvFlags::empty() } else { RecvFlags::DONTWAIT };
    // Peek at the length first. After a fork, each page of a maximum-size buffer would be copied.
    let peek = wait | RecvFlags::PEEK | RecvFlags::TRUNC;
    let receive = || retry_on_intr(|| recv(&socket, &mut [0_u8; 1], peek));
    let received = match receive() {
        // The peer closed with unread data. The kernel reports that once, before it delivers the peer's
        // remaining packets.
        Err(rustix::io::Errno::CONNRESET) => receive(),
        other => other,
    };
    let mut packet = match received {
        Ok((_, 0)) | Err(rustix::io::Errno::CONNRESET) => return Ok(None),
        Ok((_, count)) => vec![0; count],
        Err(error) => return Err(error.into()),
    };
    let mut space = [MaybeUninit::uninit(); FILES_BYTES];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut receive = || {
        recvmsg(&socket, &mut [IoSliceMut::new(&mut packet)], &mut control, RecvFlags::CMSG_CLOEXEC)
    };
    // The other end may have closed just now.
    receive().or_else(|_| receive())?;
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(received) = message {
            files.extend(received);
        }
    }
    Ok(Some(packet))
}

/// Sends an encoded launch, and then `Start` with the run's standard streams.
pub fn launch(socket: impl AsFd, launch: &[u8], files: &[OwnedFd]) -> io::Result<()> {
    for part in launch.chunks(PACKET_BYTES_MAX - 1) {
        send_packet(&socket, &Order::Launch(part.to_vec()).encode(), true)?;
    }
    let files: Vec<_> = files.iter().map(AsFd::as_fd).collect();
    send_with_files(socket, &Order::Start.encode(), &files)
}

/// Sends a packet with descriptors.
pub fn send_with_files(
    socket: impl AsFd,
    packet: &[u8],
    files: &[BorrowedFd<'_>],
) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); FILES_BYTES];
    let mut control = SendAncillaryBuffer::new(&mut space);
    let fits = control.push(SendAncillaryMessage::ScmRights(files));
    assert!(fits, "too many files for one run: {}", files.len());
    retry_on_intr(|| sendmsg(&socket, &[IoSlice::new(packet)], &mut control, SendFlags::NOSIGNAL))?;
    Ok(())
}

impl Order {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Launch(part) => [b"L", part.as_slice()].concat(),
            Self::Start => b"S".to_vec(),
            Self::Renew(until) => [b"R".as_slice(), &until.nanoseconds().to_le_bytes()].concat(),
            Self::Terminate => b"T".to_vec(),
            Self::Kill => b"K".to_vec(),
            Self::Release => b"F".to_vec(),
            Self::Pause => b"Z".to_vec(),
            Self::Resume => b"C".to_vec(),
            Self::WatchContainer(pid, started) => {
                [b"H".as_slice(), &pid.as_raw_nonzero().get().to_le_bytes(), &started.to_le_bytes()]
                    .concat()
            }
        }
    }

    pub fn decode(packet: &[u8]) -> Option<Self> {
        let (kind, rest) = packet.split_first()?;
        match kind {
            b'L' => Some(Self::Launch(rest.to_vec())),
            b'S' => Some(Self::Start),
            b'R' => {
                let nanoseconds = u64::from_le_bytes(rest.try_into().ok()?);
                Some(Self::Renew(Boottime::from_nanoseconds(nanoseconds)))
            }
            b'T' => Some(Self::Terminate),
            b'K' => Some(Self::Kill),
            b'F' => Some(Self::Release),
            b'Z' => Some(Self::Pause),
            b'C' => Some(Self::Resume),
            b'H' => {
                let (pid, started) = rest.split_first_chunk()?;
                let pid = Pid::from_raw(i32::from_le_bytes(*pid))?;
                Some(Self::WatchContainer(pid, u64::from_le_bytes(started.try_into().ok()?)))
            }
            _ => None,
        }
    }
}

impl Report {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Started(pid) => [b"P".as_slice(), &Pid::as_raw(*pid).to_le_bytes()].concat(),
            Self::Failed(reason) => [b"F", reason.as_bytes()].concat(),
            Self::NotReady(reason) => [b"W", reason.as_bytes()].concat(),
            Self::Ended(ProcessExit { termination, was_signaled, is_expired }) => {
                let (is_signal, number) = match termination {
                    Termination::Code(code) => (false, *code),
                    Termination::Signal(signal) => (true, *signal),
                };
                let flags = [is_signal, *was_signaled, *is_expired].map(u8::from);
                [b"E".as_slice(), &flags, &number.to_le_bytes()].concat()
            }
            Self::Leftovers(names) => [b"L", names.as_bytes()].concat(),
            Self::Empty => b"0".to_vec(),
            Self::Gone => b"G".to_vec(),
            Self::Reusable => b"S".to_vec(),
            Self::Paused(is_paused) => vec![b'Z', u8::from(*is_paused)],
            Self::OutOfMemory => b"M".to_vec(),
            Self::Fenced => b"N".to_vec(),
            Self::Unfenced(reason) => [b"U", reason.as_bytes()].concat(),
            Self::Used(Usage { cpu_us, peak_memory_bytes, read_bytes, written_bytes }) => {
                let numbers = [*cpu_us, *peak_memory_bytes, *read_bytes, *written_bytes];
                [b"R", numbers.map(u64::to_le_bytes).as_flattened()].concat()
            }
        }
    }

    pub fn decode(packet: &[u8]) -> Option<Self> {
        let (kind, rest) = packet.split_first()?;
        match kind {
            b'P' => Some(Self::Started(Pid::from_raw(i32::from_le_bytes(rest.try_into().ok()?)))),
            b'F' => Some(Self::Failed(String::from_utf8_lossy(rest).into_owned())),
            b'W' => Some(Self::NotReady(String::from_utf8_lossy(rest).into_owned())),
            b'E' => {
                let (flags, number) = rest.split_at_checked(3)?;
                let number = i32::from_le_bytes(number.try_into().ok()?);
                let [is_signal, was_signaled, is_expired] = flags else { return None };
                let termination = if *is_signal == 1 {
                    Termination::Signal(number)
                } else {
                    Termination::Code(number)
                };
                let (was_signaled, is_expired) = (*was_signaled == 1, *is_expired == 1);
                Some(Self::Ended(ProcessExit { termination, was_signaled, is_expired }))
            }
            b'L' => Some(Self::Leftovers(String::from_utf8_lossy(rest).into_owned())),
            b'0' => Some(Self::Empty),
            b'G' => Some(Self::Gone),
            b'S' => Some(Self::Reusable),
            b'Z' => Some(Self::Paused(rest == [1])),
            b'M' => Some(Self::OutOfMemory),
            b'N' => Some(Self::Fenced),
            b'U' => Some(Self::Unfenced(String::from_utf8_lossy(rest).into_owned())),
            b'R' => {
                let numbers: [[u8; 8]; 4] = rest.as_chunks().0.try_into().ok()?;
                let [cpu_us, peak_memory_bytes, read_bytes, written_bytes] =
                    numbers.map(u64::from_le_bytes);
                Some(Self::Used(Usage { cpu_us, peak_memory_bytes, read_bytes, written_bytes }))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn packets_arrive_after_a_connection_reset() {
        let (worker, guardian) = pair().unwrap();
        let renewal = Order::Renew(Boottime::now());
        send_packet(&worker, &renewal.encode(), false).unwrap();
        send_packet(&guardian, &Report::Gone.encode(), false).unwrap();
        drop(guardian);
        let received = receive_packet(&worker, false).unwrap();
        assert_eq!(received.as_deref().and_then(Report::decode), Some(Report::Gone));
        assert_eq!(receive_packet(&worker, true).unwrap(), None);
    }

    #[test]
    fn orders_and_reports_round_trip() {
        let (one, other) = pair().unwrap();
        let orders = [
            Order::Launch(vec![1, 2, 3]),
            Order::Start,
            Order::Renew(Boottime::now().plus(Duration::from_secs(5))),
            Order::Terminate,
            Order::Kill,
            Order::Release,
            Order::Pause,
            Order::Resume,
            Order::WatchContainer(Pid::INIT, 4711),
        ];
        for order in orders {
            send_packet(&one, &order.encode(), false).unwrap();
            let packet = receive_packet(&other, false).unwrap().unwrap();
            assert_eq!(Order::decode(&packet), Some(order));
        }
        let end = |termination, was_signaled, is_expired| {
            Report::Ended(ProcessExit { termination, was_signaled, is_expired })
        };
        let reports = [
            Report::Started(Pid::from_raw(4711)),
            Report::Started(None),
            Report::Failed("no".to_owned()),
            Report::NotReady("no".to_owned()),
            end(Termination::Code(-1), false, false),
            end(Termination::Signal(9), true, false),
            end(Termination::Signal(9), false, true),
            Report::Leftovers("sleep (4711)".to_owned()),
            Report::Empty,
            Report::Gone,
            Report::Reusable,
            Report::Paused(true),
            Report::OutOfMemory,
            Report::Fenced,
            Report::Unfenced("no".to_owned()),
            Report::Used(Usage {
                cpu_us: 1,
                peak_memory_bytes: 2,
                read_bytes: 3,
                written_bytes: 4,
            }),
        ];
        for report in reports {
            send_packet(&other, &report.encode(), false).unwrap();
            let packet = receive_packet(&one, false).unwrap().unwrap();
            assert_eq!(Report::decode(&packet), Some(report));
        }
        drop(one);
        // Block, because another test's child may hold a copy between its fork and exec.
        assert_eq!(receive_packet(&other, true).unwrap(), None);
    }

    #[test]
    fn sending_to_a_full_socket_does_not_block() {
        let (one, _other) = pair().unwrap();
        let renewal = Order::Renew(Boottime::now()).encode();
        let refused =
            (0..1_000_000).find_map(|_| send_packet(&one, &renewal, false).err()).unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn invalid_packets_are_rejected() {
        for packet in [b"".as_slice(), b"X", b"R123", b"E", b"E\0\0\0", b"P1"] {
            assert_eq!((Order::decode(packet), Report::decode(packet)), (None, None), "{packet:?}");
        }
    }
}
