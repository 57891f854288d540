//! A protobuf codec for gRPC with small initial buffers.
//!
//! tonic's own codec allocates 8 KiB per direction for each call, and keeps them while a stream is open.

use std::marker::PhantomData;

use prost::Message;
use tonic::Status;
use tonic::codec::{self, BufferSettings, EncodeBuf};
use tonic_prost::ProstDecoder;

/// Enough for a typical job. The buffer grows for larger messages.
const BUFFER_BYTES: usize = 512;

/// The amount of stream data that is batched into one write, the same as in tonic's codec.
const YIELD_THRESHOLD_BYTES: usize = 32 * 1024;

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
        ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES))
    }
}

impl<Out: Message> codec::Encoder for Encoder<Out> {
    type Item = Out;
    type Error = Status;

    /// Encodes into a `Vec` first. Small writes are much faster there, and tonic's buffer then grows only
    /// once.
    fn encode(&mut self, message: Out, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        prost::bytes::BufMut::put_slice(buffer, &message.encode_to_vec());
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES)
    }
}
