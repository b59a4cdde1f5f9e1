//! The TLS session of one connection, without I/O: records go in and plain bytes come out, and the reverse.
//!
//! It uses the unbuffered interface of rustls, so an idle session owns no buffer, and whole records are decrypted where the kernel
//! has put them.
//!
//! Invariants:
//! - The session keeps no whole record. No further event would come for it.
//! - Records are numbered, so all that [`Session::seal`] appends must be sent, in that order.

pub mod server_name;

use std::fmt;
use std::sync::Arc;

use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::ServerName;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedStatus, WriteTraffic,
};
use rustls::{ClientConfig, CommonState, Error, InvalidMessage, ServerConfig};

/// Largest number of plain bytes in a record.
pub(crate) const RECORD: usize = 16 << 10;
/// Bytes that a record has besides, at most: header, nonce and tag.
const OVERHEAD: usize = 29;
/// Largest number of bytes that wait for the rest of their message. A message of the handshake has up to 64 KiB.
const MOST_INCOMPLETE: usize = 96 << 10;

/// One side of a TLS connection.
pub struct Session {
    side: Side,
    /// Received bytes of an incomplete record or message.
    incomplete: Vec<u8>,
    progress: Progress,
    failure: Option<Box<Error>>,
}

enum Side {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

#[derive(Default)]
struct Progress {
    /// Unsent records of TLS itself: handshake, tickets, key updates and alerts.
    own_output: Vec<u8>,
    has_peer_closed: bool,
}

/// The purpose of a call of rustls.
enum Work<'a> {
    /// Appends the content of received records to this buffer.
    Open(&'a mut Vec<u8>),
    /// Appends records with these bytes to this buffer.
    Seal(&'a [u8], &'a mut Vec<u8>),
    /// Queues close_notify.
    Close,
}

impl Session {
    /// Begins the session of an accepted connection.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn server(config: Arc<ServerConfig>) -> Result<Box<Session>, Error> {
        Session::begin(Side::Server(UnbufferedServerConnection::new(config)?))
    }

    /// Begins the session of a connection to the server `name`. Its first message is ready for [`Session::seal`].
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn client(
        config: Arc<ClientConfig>,
        name: ServerName<'static>,
    ) -> Result<Box<Session>, Error> {
        Session::begin(Side::Client(UnbufferedClientConnection::new(config, name)?))
    }

    fn begin(side: Side) -> Result<Box<Session>, Error> {
        let mut session = Box::new(Session {
            side,
            incomplete: Vec::new(),
            progress: Progress::default(),
            failure: None,
        });
        session.open(&mut [], &mut Vec::new())?;
        Ok(session)
    }

    /// True after the handshake.
    pub fn is_established(&self) -> bool {
        !self.state().is_handshaking()
    }

    /// The certificate that the peer has proven to own.
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        Some(self.state().peer_certificates()?.first()?)
    }

    /// True if the peer has sent close_notify.
    pub fn has_peer_closed(&self) -> bool {
        self.progress.has_peer_closed
    }

    /// The error that has ended the session.
    pub fn failure(&self) -> Option<&Error> {
        self.failure.as_deref()
    }

    /// True if the session has records of its own, which the next [`Session::seal`] appends.
    pub fn has_output(&self) -> bool {
        !self.progress.own_output.is_empty()
    }

    /// Takes received bytes, which it may overwrite. Appends the content of all complete records to `plain`.
    ///
    /// # Errors
    /// The peer has broken the protocol, or one side refuses the other. The session has failed for good.
    pub fn open(&mut self, received: &mut [u8], plain: &mut Vec<u8>) -> Result<(), Error> {
        if self.incomplete.is_empty() {
            let used = self.run(received, Work::Open(plain))?;
            self.incomplete.extend_from_slice(&received[used..]);
        } else {
            self.incomplete.extend_from_slice(received);
            self.run_on_incomplete(Work::Open(plain))?;
        }
        match self.incomplete.len() {
            0..=MOST_INCOMPLETE => Ok(()),
            _ => Err(self.fail(InvalidMessage::HandshakePayloadTooLarge.into())),
        }
    }

    /// Takes the bytes that wait for the rest of their record. The next call has to be [`Session::open`], with these bytes first.
    pub(crate) fn take_incomplete(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.incomplete)
    }

    /// Appends the session's own records to `wire`, and then records with `plain`, which must be empty during the handshake.
    ///
    /// # Errors
    /// The session can't encrypt these bytes. The session has failed for good.
    pub fn seal(&mut self, plain: &[u8], wire: &mut Vec<u8>) -> Result<(), Error> {
        self.progress.take_output(wire);
        match plain {
            [] => Ok(()),
            _ => self.run_on_incomplete(Work::Seal(plain, wire)),
        }
    }

    /// Number of bytes that records with `len` plain bytes usually take, at most.
    pub fn sealed_len(len: usize) -> usize {
        len + (len / RECORD + 1) * OVERHEAD
    }

    /// Ends the session. Returns its last records: the alert with the reason of a failure, or else close_notify.
    pub fn close(&mut self) -> Vec<u8> {
        // The connection ends anyway.
        let _ = self.run_on_incomplete(Work::Close);
        std::mem::take(&mut self.progress.own_output)
    }

    /// rustls refers to the parts of an incomplete message by their offsets, so each call has to pass these bytes.
    fn run_on_incomplete(&mut self, work: Work<'_>) -> Result<(), Error> {
        let mut bytes = std::mem::take(&mut self.incomplete);
        let used = self.run(&mut bytes, work)?;
        if used < bytes.len() {
            bytes.drain(..used);
            self.incomplete = bytes;
        }
        Ok(())
    }

    /// Returns the number of bytes that rustls needs no more.
    fn run(&mut self, bytes: &mut [u8], mut work: Work<'_>) -> Result<usize, Error> {
        if let Some(failure) = self.failure() {
            return Err(failure.clone());
        }
        if matches!(&self.side, Side::Server(server) if server.is_handshaking()) {
            server_name::hide(bytes);
        }
        let mut used = 0;
        loop {
            match self.step(bytes, &mut used, &mut work) {
                Ok(false) => {}
                Ok(true) => return Ok(used),
                Err(error) => return Err(self.fail(error)),
            }
        }
    }

    /// Collects the alert. rustls returns queued records before it looks at any input, and is not called again after them.
    #[cold]
    fn fail(&mut self, error: Error) -> Error {
        while self.state().wants_write()
            && self.step(&mut [], &mut 0, &mut Work::Close) == Ok(false)
        {}
        // A client without TLS would show the alert as a malformed reply.
        if error == InvalidMessage::InvalidContentType.into() {
            self.progress.own_output.clear();
        }
        self.failure = Some(Box::new(error.clone()));
        error
    }

    fn step(
        &mut self,
        bytes: &mut [u8],
        used: &mut usize,
        work: &mut Work<'_>,
    ) -> Result<bool, Error> {
        let (rest, progress) = (&mut bytes[*used..], &mut self.progress);
        match &mut self.side {
            Side::Client(it) => progress.step(it.process_tls_records(rest), used, work),
            Side::Server(it) => progress.step(it.process_tls_records(rest), used, work),
        }
    }

    fn state(&self) -> &CommonState {
        match &self.side {
            Side::Client(client) => client,
            Side::Server(server) => server,
        }
    }
}

impl Progress {
    fn take_output(&mut self, wire: &mut Vec<u8>) {
        if !self.own_output.is_empty() {
            wire.extend(std::mem::take(&mut self.own_output));
        }
    }

    /// Does what rustls asks for. Returns true when the work is done.
    fn step<Data>(
        &mut self,
        status: UnbufferedStatus<'_, '_, Data>,
        used: &mut usize,
        work: &mut Work<'_>,
    ) -> Result<bool, Error> {
        *used += status.discard;
        match (status.state?, work) {
            (ConnectionState::ReadTraffic(mut records), Work::Open(plain)) => {
                while let Some(record) = records.next_record().transpose()? {
                    *used += record.discard;
                    plain.extend_from_slice(record.payload);
                }
            }
            (ConnectionState::EncodeTlsData(record), _) => encode(record, &mut self.own_output)?,
            (ConnectionState::TransmitTlsData(records), _) => records.done(),
            (ConnectionState::PeerClosed, _) => self.has_peer_closed = true,
            (ConnectionState::WriteTraffic(writer), Work::Seal(plain, wire)) => {
                self.take_output(wire);
                return encrypt(writer, plain, wire).map(|()| true);
            }
            (ConnectionState::WriteTraffic(mut writer), Work::Close) => {
                let close = |room: &mut [u8]| writer.queue_close_notify(room);
                return append(&mut self.own_output, 0, close).map(|()| true);
            }
            (_, Work::Seal(..)) => return Err(Error::HandshakeNotComplete),
            _ => return Ok(true),
        }
        Ok(false)
    }
}

fn encode<Data>(mut record: EncodeTlsData<'_, Data>, wire: &mut Vec<u8>) -> Result<(), Error> {
    append(wire, 0, |room| {
        record.encode(room).map_err(|error| match error {
            EncodeError::InsufficientSize(size) => EncryptError::InsufficientSize(size),
            EncodeError::AlreadyEncoded => EncryptError::EncryptExhausted,
        })
    })
}

/// One record at a time, so that its bytes stay in the processor's first cache.
fn encrypt<Data>(
    mut writer: WriteTraffic<'_, Data>,
    plain: &[u8],
    wire: &mut Vec<u8>,
) -> Result<(), Error> {
    plain.chunks(RECORD).try_for_each(|piece| {
        append(wire, piece.len() + OVERHEAD, |room| {
            writer.encrypt(piece, room)
        })
    })
}

/// Lets `write` append to `wire`. It gets `room` bytes, and more if it asks for them.
fn append(
    wire: &mut Vec<u8>,
    mut room: usize,
    mut write: impl FnMut(&mut [u8]) -> Result<usize, EncryptError>,
) -> Result<(), Error> {
    let start = wire.len();
    loop {
        wire.resize(start + room, 0);
        let written = write(&mut wire[start..]);
        wire.truncate(start + written.as_ref().unwrap_or(&0));
        match written {
            Ok(_) => return Ok(()),
            Err(EncryptError::InsufficientSize(size)) if size.required_size > room => {
                room = size.required_size
            }
            Err(_) => return Err(Error::EncryptError),
        }
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}
