//! Finds numbers that lose digits when they are parsed. valkey-json stores a number as its text.

/// A double in the normal range keeps any decimal number with this many digits.
const SAFE_DIGITS: usize = 15;

/// A line for the log if `text`, which is written to `key`, has a number that is rounded.
pub fn rounding_warning(key: &[u8], text: &[u8]) -> Option<String> {
    let (number, key) = (
        rounded_number(text)?,
        key[..key.len().min(200)].escape_ascii(),
    );
    Some(format!(
        "Numbers in the JSON document '{key}' are rounded to doubles, the first is {number:.60}"
    ))
}

/// The first number in a JSON text whose value a document can't hold.
pub fn rounded_number(mut text: &[u8]) -> Option<&str> {
    loop {
        let len = match text.first()? {
            b'"' => string_len(text)?,
            b'-' | b'0'..=b'9' => {
                let belongs = |byte: &&u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                let number =
                    str::from_utf8(&text[..text.iter().take_while(belongs).count()]).ok()?;
                if is_rounded(number) {
                    return Some(number);
                }
                number.len()
            }
            _ => 1,
        };
        text = &text[len..];
    }
}

fn string_len(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    while *text.get(at)? != b'"' {
        at += 1 + usize::from(text[at] == b'\\');
    }
    Some(at + 1)
}

fn is_rounded(number: &str) -> bool {
    let is_short = number.len() <= SAFE_DIGITS && !number.contains(['e', 'E']);
    if is_short || number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok() {
        return false;
    }
    let Ok(float) = number.parse::<f64>() else {
        return false;
    };
    // Programs print a double in its shortest form or, as valkey-json does, with 17 digits.
    let digits = significant(number);
    digits != significant(zmij::Buffer::new().format(float))
        && digits != significant(&format!("{float:.16e}"))
}

fn significant(number: &str) -> String {
    let mantissa = number
        .chars()
        .take_while(|letter| !matches!(letter, 'e' | 'E'));
    let digits: String = mantissa.filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_that_change_are_found() {
        let kept = r#""\"250000000000000000001",true,18446744073709551615,0.10000000000000001,1.50,1E+30,0e5"#;
        assert_eq!(rounded_number(format!("[{kept}]").as_bytes()), None);
        for number in [
            "250000000000000000001",
            "-9223372036854775809",
            "1234567890123456.71",
            "1e-400",
        ] {
            assert_eq!(
                rounded_number(format!("[{kept},{number}]").as_bytes()),
                Some(number)
            );
        }
    }
}
