//! The arguments of FAILOVER.

use crate::failover::{Order, Target};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::time::SteadyMillis;

/// A parsed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Begins a failover.
    Begin(Order),
    /// Ends the running failover.
    Abort,
}

/// Parses the arguments. Each option may be given once, and ABORT only alone.
pub fn read(args: &Args<'_>, now: SteadyMillis) -> Result<Request, CommandError> {
    if args.len() == 2 && args.is(1, "abort") {
        return Ok(Request::Abort);
    }
    let (mut order, mut at) = (Order::default(), 1);
    while at < args.len() {
        let behind = args.len() - at - 1;
        if args.is(at, "timeout") && behind >= 1 && order.deadline.is_none() {
            order.deadline = Some(deadline(args.at(at + 1), now)?);
            at += 2;
        } else if args.is(at, "to") && behind >= 2 && order.target.is_none() {
            order.target = Some(target(args.at(at + 1), args.at(at + 2))?);
            at += 3;
        } else if args.is(at, "force") && !order.is_forced {
            order.is_forced = true;
            at += 1;
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    Ok(Request::Begin(order))
}

fn deadline(word: &[u8], now: SteadyMillis) -> Result<SteadyMillis, CommandError> {
    match integer(word)? {
        ..=0 => Err(CommandError::new(
            "ERR FAILOVER timeout must be greater than 0",
        )),
        millis => Ok(SteadyMillis(now.0.saturating_add(millis))),
    }
}

fn target(host: &[u8], port: &[u8]) -> Result<Target, CommandError> {
    Ok(Target {
        host: String::from_utf8_lossy(host).into_owned(),
        // Port 0 matches no replica, so an invalid port is refused later as an unknown replica.
        port: u16::try_from(integer(port)?).unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn parsed(words: &str) -> Result<Request, String> {
        let args: OwnedArgs = words.split(' ').map(str::as_bytes).collect();
        read(&args.as_args(), SteadyMillis(1000)).map_err(|error| error.line().to_owned())
    }

    #[test]
    fn options_are_accepted_in_any_order() {
        let order = Order {
            target: Some(Target {
                host: "h".into(),
                port: 7,
            }),
            deadline: Some(SteadyMillis(1100)),
            is_forced: true,
        };
        let expected = Ok(Request::Begin(order));
        assert_eq!(parsed("failover TO h 7 FORCE timeout 100"), expected);
        assert_eq!(parsed("failover force TIMEOUT 100 to h 7"), expected);
        assert_eq!(parsed("failover"), Ok(Request::Begin(Order::default())));
        assert_eq!(parsed("failover abort"), Ok(Request::Abort));
    }

    #[test]
    fn invalid_combinations_are_refused() {
        for words in [
            "abort force",
            "to h",
            "force force",
            "timeout",
            "abort abort",
        ] {
            let error = parsed(&format!("failover {words}"));
            assert_eq!(error, Err("ERR syntax error".to_owned()), "{words}");
        }
        for words in ["timeout 0", "timeout x", "to h port"] {
            assert!(parsed(&format!("failover {words}")).is_err(), "{words}");
        }
    }
}
