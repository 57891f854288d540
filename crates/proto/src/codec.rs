//! Protocol buffers for gRPC, with buffers that begin small.
//!
//! tonic's own codec takes 8 KiB for each direction of each call, and keeps them for as long as a stream is open.

use std::marker::PhantomData;

use prost::Message;
use tonic::Status;
use tonic::codec::{self, BufferSettings, EncodeBuf};
use tonic_prost::ProstDecoder;

/// Room for a job of the usual size. It grows with larger messages.
const BUFFER_BYTES: usize = 512;

/// So much of a stream's messages goes out together, as with tonic's own.
const GATHERED_BYTES: usize = 32 * 1024;

pub(crate) struct Codec<Out, In>(PhantomData<(Out, In)>);

pub(crate) struct Encoder<Out>(PhantomData<Out>);

impl<Out, In> Default for Codec<Out, In> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<Out, In> codec::Codec for Codec<Out, In>
where
    Out: Message + 'static,
    In: Message + Default + 'static,
{
    type Encode = Out;
    type Decode = In;
    type Encoder = Encoder<Out>;
    type Decoder = ProstDecoder<In>;

    fn encoder(&mut self) -> Self::Encoder {
        Encoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES))
    }
}

impl<Out: Message> codec::Encoder for Encoder<Out> {
    type Item = Out;
    type Error = Status;

    /// A vector takes small writes much faster than tonic's buffer does, and that then grows only once.
    fn encode(&mut self, message: Out, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        prost::bytes::BufMut::put_slice(buffer, &message.encode_to_vec());
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES)
    }
}
