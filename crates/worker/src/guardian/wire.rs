//! The protocol between a worker and a guardian: packets over a socket pair.
//!
//! Both are from the same build (`program`), so packets have no version.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::retry_on_intr;
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketFlags, SocketType, recv, recvmsg, send, sendmsg,
    socketpair,
};
use rustix::process::Pid;

use crate::clock::Boottime;
use crate::limits::PACKET_BYTES_MAX;

/// A message from the worker to a guardian.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Order {
    /// The next chunk of the encoded launch.
    Launch(Vec<u8>),
    /// The launch is complete. The packet carries the run's stdout, stderr and optional stdin.
    Start,
    /// The new lease deadline.
    Renew(Boottime),
    /// Send SIGTERM.
    Terminate,
    /// Send SIGKILL to everything.
    Kill,
    /// Stop a warm process that has finished its job, unless it has left other processes.
    Pause,
    /// Continue a warm process for its next job.
    Resume,
    /// The PID and start time of the container's first process.
    Hold(Pid, u64),
}

/// A message from a guardian to the worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Report {
    /// The job's program has started. Has its PID, unless it is in its own namespace.
    Started(Option<Pid>),
    /// The program could not start, for this reason.
    Failed(String),
    /// The first process has exited. Its descendants run until the worker orders the kill.
    Ended(End),
    /// The processes that were still running when the worker ordered the kill.
    Left(String),
    /// All processes of the run are gone, and the guardian exits.
    Gone,
    /// All processes of the run are gone, and the guardian can be reused.
    Spare,
    /// Whether a warm process was stopped to wait for its next job.
    Paused(bool),
    /// The kernel has killed a process of the run for lack of memory. Precedes [`Report::Ended`].
    OutOfMemory,
    /// The guardian cannot trace the container, which would therefore outlive it. Has the system's error.
    Unfenced(String),
}

/// Ancillary buffer space for the three standard streams.
const FILES_BYTES: usize = rustix::cmsg_space!(ScmRights(3));

/// The end of a run's first process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct End {
    pub(crate) how: Ended,
    /// Whether it had been signaled on the worker's order.
    pub(crate) is_by_order: bool,
    /// Whether the guardian killed it because the lease expired.
    pub(crate) is_lapsed: bool,
}

/// How a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ended {
    Code(i32),
    Signal(i32),
}

/// Creates a connected, close-on-exec socket pair.
pub(crate) fn pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?)
}

/// Sends one packet atomically. Blocks on a full socket only if `waits`.
pub(crate) fn put(socket: impl AsFd, packet: &[u8], waits: bool) -> io::Result<()> {
    let wait = if waits { SendFlags::empty() } else { SendFlags::DONTWAIT };
    retry_on_intr(|| send(&socket, packet, SendFlags::NOSIGNAL | wait))?;
    Ok(())
}

/// Receives one packet, or `None` if the peer has closed. Blocks only if `waits`.
pub(crate) fn take(socket: impl AsFd, waits: bool) -> io::Result<Option<Vec<u8>>> {
    take_with_files(socket, waits, &mut Vec::new())
}

/// Receives one packet, and appends its descriptors to `files`.
pub(super) fn take_with_files(
    socket: impl AsFd,
    waits: bool,
    files: &mut Vec<OwnedFd>,
) -> io::Result<Option<Vec<u8>>> {
    let wait = if waits { RecvFlags::empty() } else { RecvFlags::DONTWAIT };
    // Peek at the length first. After a fork, each page of a maximum-size buffer would be copied.
    let look = wait | RecvFlags::PEEK | RecvFlags::TRUNC;
    let receive = || retry_on_intr(|| recv(&socket, &mut [0_u8; 1], look));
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
    let mut room = [MaybeUninit::uninit(); FILES_BYTES];
    let mut beside = RecvAncillaryBuffer::new(&mut room);
    let mut receive = || {
        recvmsg(&socket, &mut [IoSliceMut::new(&mut packet)], &mut beside, RecvFlags::CMSG_CLOEXEC)
    };
    // The other end may have closed just now.
    receive().or_else(|_| receive())?;
    for message in beside.drain() {
        if let RecvAncillaryMessage::ScmRights(received) = message {
            files.extend(received);
        }
    }
    Ok(Some(packet))
}

/// Sends an encoded launch, and then `Start` with the run's standard streams.
pub(crate) fn launch(socket: impl AsFd, launch: &[u8], files: &[OwnedFd]) -> io::Result<()> {
    for part in launch.chunks(PACKET_BYTES_MAX - 1) {
        put(&socket, &Order::Launch(part.to_vec()).encode(), true)?;
    }
    let files: Vec<_> = files.iter().map(AsFd::as_fd).collect();
    let mut room = [MaybeUninit::uninit(); FILES_BYTES];
    let mut beside = SendAncillaryBuffer::new(&mut room);
    let fits = beside.push(SendAncillaryMessage::ScmRights(&files));
    assert!(fits, "a run is given {} files", files.len());
    let start = Order::Start.encode();
    retry_on_intr(|| sendmsg(&socket, &[IoSlice::new(&start)], &mut beside, SendFlags::NOSIGNAL))?;
    Ok(())
}

impl Order {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Launch(part) => [b"L", part.as_slice()].concat(),
            Self::Start => b"S".to_vec(),
            Self::Renew(until) => [b"R".as_slice(), &until.nanoseconds().to_le_bytes()].concat(),
            Self::Terminate => b"T".to_vec(),
            Self::Kill => b"K".to_vec(),
            Self::Pause => b"Z".to_vec(),
            Self::Resume => b"C".to_vec(),
            Self::Hold(pid, started) => {
                [b"H".as_slice(), &pid.as_raw_nonzero().get().to_le_bytes(), &started.to_le_bytes()]
                    .concat()
            }
        }
    }

    pub(crate) fn decode(packet: &[u8]) -> Option<Self> {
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
            b'Z' => Some(Self::Pause),
            b'C' => Some(Self::Resume),
            b'H' => {
                let (pid, started) = rest.split_first_chunk()?;
                let pid = Pid::from_raw(i32::from_le_bytes(*pid))?;
                Some(Self::Hold(pid, u64::from_le_bytes(started.try_into().ok()?)))
            }
            _ => None,
        }
    }
}

impl Report {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Started(pid) => [b"P".as_slice(), &Pid::as_raw(*pid).to_le_bytes()].concat(),
            Self::Failed(reason) => [b"F", reason.as_bytes()].concat(),
            Self::Ended(End { how, is_by_order, is_lapsed }) => {
                let (is_signal, number) = match how {
                    Ended::Code(code) => (false, *code),
                    Ended::Signal(signal) => (true, *signal),
                };
                let flags = [is_signal, *is_by_order, *is_lapsed].map(u8::from);
                [b"E".as_slice(), &flags, &number.to_le_bytes()].concat()
            }
            Self::Left(names) => [b"L", names.as_bytes()].concat(),
            Self::Gone => b"G".to_vec(),
            Self::Spare => b"S".to_vec(),
            Self::Paused(is_so) => vec![b'Z', u8::from(*is_so)],
            Self::OutOfMemory => b"M".to_vec(),
            Self::Unfenced(reason) => [b"U", reason.as_bytes()].concat(),
        }
    }

    pub(crate) fn decode(packet: &[u8]) -> Option<Self> {
        let (kind, rest) = packet.split_first()?;
        match kind {
            b'P' => Some(Self::Started(Pid::from_raw(i32::from_le_bytes(rest.try_into().ok()?)))),
            b'F' => Some(Self::Failed(String::from_utf8_lossy(rest).into_owned())),
            b'E' => {
                let (flags, number) = rest.split_at_checked(3)?;
                let number = i32::from_le_bytes(number.try_into().ok()?);
                let [is_signal, is_by_order, is_lapsed] = flags else { return None };
                let how = if *is_signal == 1 { Ended::Signal(number) } else { Ended::Code(number) };
                let (is_by_order, is_lapsed) = (*is_by_order == 1, *is_lapsed == 1);
                Some(Self::Ended(End { how, is_by_order, is_lapsed }))
            }
            b'L' => Some(Self::Left(String::from_utf8_lossy(rest).into_owned())),
            b'G' => Some(Self::Gone),
            b'S' => Some(Self::Spare),
            b'Z' => Some(Self::Paused(rest == [1])),
            b'M' => Some(Self::OutOfMemory),
            b'U' => Some(Self::Unfenced(String::from_utf8_lossy(rest).into_owned())),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn what_was_said_is_heard_though_its_sender_ended_with_something_unread() {
        let (worker, guardian) = pair().unwrap();
        let renewal = Order::Renew(Boottime::now());
        put(&worker, &renewal.encode(), false).unwrap();
        put(&guardian, &Report::Gone.encode(), false).unwrap();
        drop(guardian);
        let heard = take(&worker, false).unwrap();
        assert_eq!(heard.as_deref().and_then(Report::decode), Some(Report::Gone));
        assert_eq!(take(&worker, true).unwrap(), None);
    }

    #[test]
    fn what_is_said_is_what_is_heard() {
        let (one, other) = pair().unwrap();
        let orders = [
            Order::Launch(vec![1, 2, 3]),
            Order::Start,
            Order::Renew(Boottime::now().plus(Duration::from_secs(5))),
            Order::Terminate,
            Order::Kill,
            Order::Pause,
            Order::Resume,
            Order::Hold(Pid::INIT, 4711),
        ];
        for order in orders {
            put(&one, &order.encode(), false).unwrap();
            let packet = take(&other, false).unwrap().unwrap();
            assert_eq!(Order::decode(&packet), Some(order));
        }
        let end = |how, is_by_order, is_lapsed| Report::Ended(End { how, is_by_order, is_lapsed });
        let reports = [
            Report::Started(Pid::from_raw(4711)),
            Report::Started(None),
            Report::Failed("no".to_owned()),
            end(Ended::Code(-1), false, false),
            end(Ended::Signal(9), true, false),
            end(Ended::Signal(9), false, true),
            Report::Left("sleep (4711)".to_owned()),
            Report::Gone,
            Report::Spare,
            Report::Paused(true),
            Report::OutOfMemory,
            Report::Unfenced("no".to_owned()),
        ];
        for report in reports {
            put(&other, &report.encode(), false).unwrap();
            let packet = take(&one, false).unwrap().unwrap();
            assert_eq!(Report::decode(&packet), Some(report));
        }
        drop(one);
        // Block, because another test's child may hold a copy between its fork and exec.
        assert_eq!(take(&other, true).unwrap(), None);
    }

    #[test]
    fn a_guardian_that_does_not_read_costs_its_worker_nothing() {
        let (one, _other) = pair().unwrap();
        let renewal = Order::Renew(Boottime::now()).encode();
        let refused = (0..1_000_000).find_map(|_| put(&one, &renewal, false).err()).unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn nonsense_is_nothing() {
        for packet in [b"".as_slice(), b"X", b"R123", b"E", b"E\0\0\0", b"P1"] {
            assert_eq!((Order::decode(packet), Report::decode(packet)), (None, None), "{packet:?}");
        }
    }
}
