//! A socket that carries state and descriptors across `exec`.
//!
//! Safe Rust cannot take ownership of an inherited descriptor by its number, but it can receive one from a socket.
//! So descriptors are queued with `SCM_RIGHTS`, and only the socket is inherited, as a standard stream. A section
//! is one packet with the number of descriptors and a memfd of JSON, followed by packets with the descriptors.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, IoSlice, IoSliceMut, Seek as _, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use stint_guardian::wire;

use crate::limits::PACKET_FILES_MAX;

const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(PACKET_FILES_MAX));

/// A queue of sections, each with a state and its descriptors.
#[derive(Debug)]
pub struct HandoverQueue {
    /// `None` in the program that has inherited the queue.
    sender: Option<OwnedFd>,
    receiver: OwnedFd,
}

/// The descriptors of a section, which its state refers to by index.
#[derive(Debug, Default)]
pub struct Files(VecDeque<Option<OwnedFd>>);

impl HandoverQueue {
    /// Creates an empty queue.
    pub fn new() -> io::Result<Self> {
        let (sender, receiver) = wire::pair()?;
        Ok(Self { sender: Some(sender), receiver })
    }

    /// Opens the queue whose [`HandoverQueue::socket`] this program has inherited.
    pub fn open(socket: OwnedFd) -> Self {
        Self { sender: None, receiver: socket }
    }

    /// Returns the socket that the upgraded executable must inherit.
    pub fn socket(&self) -> BorrowedFd<'_> {
        self.receiver.as_fd()
    }

    /// Appends a section. Fails instead of waiting if the socket is full.
    pub fn put<'a>(
        &self,
        state: &impl Serialize,
        files: impl IntoIterator<Item = &'a Files>,
    ) -> io::Result<()> {
        let files = files.into_iter().flat_map(|files| files.0.iter().flatten());
        let files: Vec<_> = files.map(AsFd::as_fd).collect();
        let mut json = File::from(memfd_create("stint-handover", MemfdFlags::CLOEXEC)?);
        json.write_all(&serde_json::to_vec(state)?)?;
        json.rewind()?;
        let count = u64::try_from(files.len()).map_err(io::Error::other)?;
        self.send(count, &[json.as_fd()])?;
        files.chunks(PACKET_FILES_MAX).try_for_each(|files| self.send(0, files))
    }

    /// Removes and returns the first section.
    pub fn take<T: DeserializeOwned>(&self) -> io::Result<(T, Files)> {
        let mut files = Files::default();
        let count = usize::try_from(self.receive(&mut files)?).map_err(io::Error::other)?;
        let json = File::from(std::mem::take(&mut files).take(0)?);
        while files.count() < count {
            self.receive(&mut files)?;
        }
        Ok((serde_json::from_reader(BufReader::new(json))?, files))
    }

    fn send(&self, number: u64, files: &[BorrowedFd<'_>]) -> io::Result<()> {
        let sender = self.sender.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = SendAncillaryBuffer::new(&mut space);
        let fits = control.push(SendAncillaryMessage::ScmRights(files));
        assert!(fits, "too many descriptors for one packet: {}", files.len());
        let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
        sendmsg(sender, &[IoSlice::new(&number.to_le_bytes())], &mut control, flags)?;
        Ok(())
    }

    fn receive(&self, files: &mut Files) -> io::Result<u64> {
        let (mut number, mut space) = ([0; 8], [MaybeUninit::uninit(); CONTROL_BYTES]);
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::CMSG_CLOEXEC | RecvFlags::DONTWAIT;
        let packet =
            recvmsg(&self.receiver, &mut [IoSliceMut::new(&mut number)], &mut control, flags)?;
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(received) = message {
                files.0.extend(received.map(Some));
            }
        }
        if packet.flags.contains(ReturnFlags::CTRUNC) {
            return Err(rustix::io::Errno::MFILE.into());
        }
        if packet.bytes != number.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(u64::from_le_bytes(number))
    }
}

impl Files {
    /// Adds a duplicate of `file` and returns its index.
    pub fn add(&mut self, file: impl AsFd) -> io::Result<usize> {
        let index = self.0.len();
        self.0.push_back(Some(file.as_fd().try_clone_to_owned()?));
        Ok(index)
    }

    /// Takes the descriptor at `index`. The others keep their indexes.
    pub fn take(&mut self, index: usize) -> io::Result<OwnedFd> {
        let file = self.0.get_mut(index).and_then(Option::take);
        file.ok_or_else(|| io::Error::other(format!("descriptor {index} is missing")))
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Removes the first `count` descriptors and returns them.
    pub(crate) fn split_front(&mut self, count: usize) -> Self {
        Self(self.0.drain(..count.min(self.0.len())).collect())
    }
}
