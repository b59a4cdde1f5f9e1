//! A send from several places in memory with one system call: replies with the large strings between them.

use engine::resp::spliced::Spliced;

use super::kernel::Span;

/// Replies, and their description for sendmsg(2). The kernel reads both until the send completes, so this is boxed.
pub(super) struct Gather {
    pub(super) replies: Spliced,
    vectors: Vec<libc::iovec>,
    header: libc::msghdr,
}

impl Gather {
    /// # Panics
    /// If the replies have more pieces than one system call takes.
    pub(super) fn new(replies: Spliced) -> Box<Gather> {
        let pieces = 2 * replies.strings() + 1;
        assert!(pieces <= libc::UIO_MAXIOV as usize);
        Box::new(Gather {
            replies,
            vectors: Vec::with_capacity(pieces),
            // SAFETY: the header consists of numbers and raw pointers, and has private padding on some systems.
            header: unsafe { std::mem::zeroed() },
        })
    }

    /// Describes `len` bytes from the offset `start` on. Invariant: the kernel has completed the former send.
    pub(super) fn span(&mut self, start: usize, len: usize) -> Span {
        self.vectors.clear();
        self.vectors.extend(
            self.replies
                .slices(start..start + len)
                .map(|piece| libc::iovec {
                    iov_base: piece.as_ptr().cast_mut().cast(),
                    iov_len: piece.len(),
                }),
        );
        self.header.msg_iov = self.vectors.as_mut_ptr();
        self.header.msg_iovlen = self.vectors.len() as _;
        Span::Message(&raw const self.header, len as u32)
    }
}
