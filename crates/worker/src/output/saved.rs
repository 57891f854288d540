//! Saves and restores a run's output across an upgrade.

use std::io;

use stint_core::Line;
use tokio::net::unix::pipe;

use super::{Output, Pipe, Splitter, StreamReader};
use crate::handover::{Files, format};
use crate::limits::READ_BYTES;
use crate::output::mask::Mask;

impl Output {
    /// Saves everything that was read and not taken. The output must not be closed.
    pub(crate) fn save(&self, files: &mut Files) -> io::Result<format::Output> {
        let Self {
            sources: [out, err],
            allowance,
            waiting,
            mask,
            is_stderr_next: _,
            waiting_bytes: _,
            last: _,
            spool: _,
            activity: _,
            progress: _,
        } = self;
        let mut save =
            |source: Option<&StreamReader>| source.map(|source| source.save(files)).transpose();
        Ok(format::Output {
            sources: [save(out.as_ref())?, save(err.as_ref())?],
            allowance: allowance.clone(),
            waiting: waiting.iter().map(Into::into).collect(),
            secrets: mask.secrets(),
        })
    }

    pub(crate) fn restore(saved: format::Output, files: &mut Files) -> io::Result<Self> {
        let mut restore = |source| StreamReader::restore(source, files);
        let [out, err] = saved.sources.map(|source| source.map(&mut restore).transpose());
        let waiting: Vec<Line> = saved.waiting.into_iter().map(Into::into).collect();
        Ok(Self {
            sources: [out?, err?],
            allowance: saved.allowance,
            waiting_bytes: waiting.iter().map(|line| line.text.len()).sum(),
            waiting: waiting.into(),
            mask: Mask::new(saved.secrets),
            ..Self::default()
        })
    }
}

impl StreamReader {
    fn save(&self, files: &mut Files) -> io::Result<format::SavedStream> {
        let pipe = files.add(self.end())?;
        let piece_at = self.piece_at.map(Into::into);
        Ok(format::SavedStream {
            pipe,
            held: self.held.clone(),
            splitter: self.splitter.save(),
            piece_at,
        })
    }

    fn restore(saved: format::SavedStream, files: &mut Files) -> io::Result<Self> {
        Ok(Self {
            pipe: Pipe::Open(pipe::Receiver::from_owned_fd(files.take(saved.pipe)?)?.into()),
            buffer: vec![0; READ_BYTES],
            held: saved.held,
            splitter: Splitter::restore(saved.splitter),
            piece_at: saved.piece_at.map(Into::into),
        })
    }
}
