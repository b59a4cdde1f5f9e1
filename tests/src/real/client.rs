//! A simple client, which can send several commands at once.

use std::fmt;
use std::io::{BufRead, BufReader, Read, Result, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use engine::resp::reply::{Protocol, ReplyWriter};

/// Time limit for a reply.
const PATIENCE: Duration = Duration::from_secs(30);

/// A reply in RESP2 or RESP3.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reply {
    /// `+`
    Simple(String),
    /// `-`
    Error(String),
    /// `:`
    Integer(i64),
    /// `$`
    Bulk(Option<Vec<u8>>),
    /// `*`
    Array(Option<Vec<Reply>>),
    /// `_`
    Null,
    /// `#`
    Boolean(bool),
    /// `,` with the original text.
    Double(String),
    /// `%` with alternating keys and values.
    Map(Vec<Reply>),
    /// `~`
    Set(Vec<Reply>),
    /// `>`
    Push(Vec<Reply>),
    /// `=` with its format, or `(`.
    Other(Vec<u8>),
}

impl Reply {
    /// Value of an integer, or of a bulk string that contains one.
    pub fn number(&self) -> Option<i64> {
        match self {
            Reply::Integer(number) => Some(*number),
            Reply::Bulk(Some(digits)) => std::str::from_utf8(digits).ok()?.parse().ok(),
            _ => None,
        }
    }

    /// Elements of an aggregate; keys and values alternate for a map. Empty for other types.
    pub fn elements(&self) -> &[Reply] {
        match self {
            Reply::Array(Some(elements))
            | Reply::Map(elements)
            | Reply::Set(elements)
            | Reply::Push(elements) => elements,
            _ => &[],
        }
    }

    /// As [`Reply::elements`].
    pub fn elements_mut(&mut self) -> &mut [Reply] {
        match self {
            Reply::Array(Some(elements))
            | Reply::Map(elements)
            | Reply::Set(elements)
            | Reply::Push(elements) => elements,
            _ => &mut [],
        }
    }

    /// All nested elements that are no aggregates, or the reply itself.
    pub fn leaves(&self) -> Vec<&Reply> {
        match self {
            Reply::Array(Some(_)) | Reply::Map(_) | Reply::Set(_) | Reply::Push(_) => {
                self.elements().iter().flat_map(Reply::leaves).collect()
            }
            leaf => vec![leaf],
        }
    }

    /// Integers of an array; None for other elements.
    pub fn numbers(&self) -> Vec<Option<i64>> {
        self.elements().iter().map(Reply::number).collect()
    }

    /// True if it is `+OK`.
    pub fn is_ok(&self) -> bool {
        matches!(self, Reply::Simple(text) if text == "OK")
    }

    /// True if it is null, in any of its forms.
    pub fn is_null(&self) -> bool {
        matches!(self, Reply::Bulk(None) | Reply::Array(None) | Reply::Null)
    }
}

/// Formats the reply on one line, similar to redis-cli.
impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, kind: &str| {
            write!(f, "{kind}[")?;
            for (index, element) in self.elements().iter().enumerate() {
                write!(f, "{}{element}", if index > 0 { ", " } else { "" })?;
            }
            write!(f, "]")
        };
        match self {
            Reply::Simple(text) => write!(f, "+{text}"),
            Reply::Error(text) => write!(f, "-{text}"),
            Reply::Integer(number) => write!(f, "{number}"),
            Reply::Bulk(Some(bytes)) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Reply::Bulk(None) => write!(f, "(nil)"),
            Reply::Array(None) => write!(f, "(nil array)"),
            Reply::Null => write!(f, "(null)"),
            Reply::Boolean(truth) => write!(f, "#{truth}"),
            Reply::Double(text) => write!(f, ",{text}"),
            Reply::Other(bytes) => write!(f, "={}", bytes.escape_ascii()),
            Reply::Array(Some(_)) => list(f, ""),
            Reply::Map(_) => list(f, "%"),
            Reply::Set(_) => list(f, "~"),
            Reply::Push(_) => list(f, ">"),
        }
    }
}

/// A client with a blocking connection.
pub struct Client {
    stream: BufReader<TcpStream>,
    unsent: Vec<u8>,
    pending: usize,
}

impl Client {
    /// Connects to a server.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn connect(address: SocketAddr) -> Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Client {
            stream: BufReader::new(stream),
            unsent: Vec::new(),
            pending: 0,
        })
    }

    /// Ends the connection with a reset instead of an orderly close.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn reset(self) {
        let at_once = Some(Duration::ZERO);
        let set = rustix::net::sockopt::set_socket_linger(self.stream.get_ref(), at_once);
        set.expect("the option can be set");
    }

    /// Sets the time limit for each reply.
    ///
    /// # Panics
    /// If the system refuses it.
    pub fn set_patience(&mut self, patience: Duration) {
        let set = self.stream.get_ref().set_read_timeout(Some(patience));
        set.expect("the timeout can be set");
    }

    /// True if nothing arrives within `time`, and the connection stays open. The time limit for replies is the usual one afterwards.
    pub fn is_silent_for(&mut self, time: Duration) -> bool {
        self.set_patience(time);
        let arrived = self.stream.fill_buf().map(drop);
        self.set_patience(PATIENCE);
        arrived.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    }

    /// Queues a command, split into words at blanks.
    pub fn queue(&mut self, command: &str) -> &mut Self {
        let words: Vec<&str> = command.split_ascii_whitespace().collect();
        self.queue_words(&words)
    }

    /// Queues a command with these words, which may contain any bytes.
    pub fn queue_words(&mut self, words: &[impl AsRef<[u8]>]) -> &mut Self {
        let mut writer = ReplyWriter::new(&mut self.unsent, Protocol::Resp2);
        writer.array(words.len());
        words.iter().for_each(|word| writer.bulk(word.as_ref()));
        self.pending += 1;
        self
    }

    /// Sends the queued commands without waiting for replies.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn send(&mut self) -> Result<()> {
        self.stream.get_mut().write_all(&self.unsent)?;
        self.unsent.clear();
        Ok(())
    }

    /// Sends the queued commands and reads all replies.
    ///
    /// # Errors
    /// Those of the socket, or a malformed reply.
    pub fn flush(&mut self) -> Result<Vec<Reply>> {
        self.send()?;
        (0..std::mem::take(&mut self.pending))
            .map(|_| self.read())
            .collect()
    }

    /// Sends the queued commands and reads all replies, including push messages that arrive before the last one.
    ///
    /// # Errors
    /// As [`Client::flush`].
    pub fn flush_with_pushes(&mut self) -> Result<Vec<Reply>> {
        self.send()?;
        let mut missing = std::mem::take(&mut self.pending);
        let mut all = Vec::new();
        while missing > 0 {
            let reply = self.read()?;
            missing -= usize::from(!matches!(reply, Reply::Push(_)));
            all.push(reply);
        }
        Ok(all)
    }

    /// Sends a command and reads its reply.
    ///
    /// # Errors
    /// As [`Client::flush`].
    pub fn ask(&mut self, command: &str) -> Result<Reply> {
        let mut replies = self.queue(command).flush()?;
        Ok(replies.remove(0))
    }

    /// Reads the next reply or message, such as one of a channel.
    ///
    /// # Errors
    /// As [`Client::flush`].
    pub fn read(&mut self) -> Result<Reply> {
        let mut line = Vec::new();
        self.stream.read_until(b'\n', &mut line)?;
        let line = String::from_utf8_lossy(&line);
        let strange = || std::io::Error::other(format!("no RESP: {line:?}"));
        let rest = line
            .strip_suffix("\r\n")
            .and_then(|line| line.get(1..))
            .ok_or_else(strange)?;
        let number = || rest.parse::<i64>().map_err(|_| strange());
        Ok(match line.as_bytes()[0] {
            b'+' => Reply::Simple(rest.to_owned()),
            b'-' => Reply::Error(rest.to_owned()),
            b':' => Reply::Integer(number()?),
            b'$' => match usize::try_from(number()?) {
                Ok(len) => Reply::Bulk(Some(self.bytes(len)?)),
                Err(_) => Reply::Bulk(None),
            },
            b'*' => match usize::try_from(number()?) {
                Ok(len) => Reply::Array(Some(self.many(len)?)),
                Err(_) => Reply::Array(None),
            },
            b'_' => Reply::Null,
            b'#' => Reply::Boolean(rest == "t"),
            b',' => Reply::Double(rest.to_owned()),
            b'(' => Reply::Other(rest.as_bytes().to_vec()),
            b'=' => Reply::Other(self.bytes(number()? as usize)?),
            b'%' => Reply::Map(self.many(2 * number()? as usize)?),
            b'~' => Reply::Set(self.many(number()? as usize)?),
            b'>' => Reply::Push(self.many(number()? as usize)?),
            _ => return Err(strange()),
        })
    }

    fn many(&mut self, len: usize) -> Result<Vec<Reply>> {
        (0..len).map(|_| self.read()).collect()
    }

    fn bytes(&mut self, len: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; len + 2];
        self.stream.read_exact(&mut bytes)?;
        bytes.truncate(len);
        Ok(bytes)
    }
}
