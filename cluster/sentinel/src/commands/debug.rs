//! DEBUG [name milliseconds ..]

use data::resp::value::Value;
use data::value::string::parse_int;

use super::shown;
use crate::Sentinel;
use crate::event::ClientId;

pub(super) fn run(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    let mut times = sentinel.cx.periods.named();
    if words.is_empty() {
        let field =
            |(name, time): (&str, &mut i64)| (Value::bulk(name), Value::bulk(time.to_string()));
        return Some(Value::Map(times.into_iter().map(field).collect()));
    }
    for pair in words.chunks(2) {
        let option = shown(pair[0]);
        let time = times
            .iter_mut()
            .find(|(name, _)| name.eq_ignore_ascii_case(&option));
        let (Some((_, time)), Some(value)) = (time, pair.get(1)) else {
            let line =
                format!("ERR Unknown option or number of arguments for SENTINEL DEBUG '{option}'");
            return Some(Value::error(line));
        };
        let Some(new) = parse_int(value).filter(|new| *new > 0) else {
            let value = shown(value);
            let line = format!("ERR Invalid argument '{value}' for SENTINEL DEBUG '{option}'");
            return Some(Value::error(line));
        };
        **time = new;
    }
    Some(Value::status("OK"))
}
