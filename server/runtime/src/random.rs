//! Random bytes of the operating system.

/// Returns random bytes that clients can't predict.
///
/// # Errors
/// The system has no source of random bytes.
pub fn random_bytes<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    let file = std::fs::File::open("/dev/urandom");
    file.and_then(|mut file| std::io::Read::read_exact(&mut file, &mut bytes))
        .map_err(|error| format!("Can't read /dev/urandom: {error}"))?;
    Ok(bytes)
}
