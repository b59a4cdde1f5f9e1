//! Random bytes of the operating system.

use rustix::io::retry_on_intr;
use rustix::rand::{GetRandomFlags, getrandom};

/// Returns random bytes that clients can't predict.
///
/// # Errors
/// The system has no source of random bytes.
pub fn random_bytes<const N: usize>() -> Result<[u8; N], String> {
    on_host!(|machine, _| Ok(std::array::from_fn(|_| machine.draw(256) as u8)));
    let mut bytes = [0; N];
    // Linux fills up to 256 bytes in one call.
    for chunk in bytes.chunks_mut(256) {
        retry_on_intr(|| getrandom(&mut *chunk, GetRandomFlags::empty()))
            .map_err(|error| format!("Can't get random bytes: {error}"))?;
    }
    Ok(bytes)
}
