//! The error codes that the server itself uses. Any other code is the first word of a script's error, which can be a key or value.

/// The code under which scrapers without a login get the sum of all other errors.
pub(super) const OTHER: &str = "OTHER";

const OWN: &str = "ASK BUSY BUSYGROUP BUSYKEY CLIENT_ERROR CLUSTERDOWN CMS_ CROSSSLOT DENIED ERR EXECABORT INPROG INVALIDOBJ IOERR \
    LOADING MASTERDOWN MISCONF MOVED NOAUTH NOGOODSLAVE NOGROUP NOMASTERLINK NOPERM NOPROTO NOQUORUM NOREPLICAS NOSCRIPT NOTBUSY \
    NOTMEMBER OOM OUTDATED READONLY REDIRECT SERVER_ERROR TRYAGAIN TSDB_ UNAVAILABLE UNBLOCKED UNCERTAIN UNCONFIRMED UNKILLABLE \
    WRONGPASS WRONGTYPE";

/// True if the code is no text of a user.
pub(super) fn is_own(code: &str) -> bool {
    OWN.split(' ').any(|own| own == code)
}
