//! `math.random` and `math.randomseed`.

use std::ffi::c_int;

use super::super::context_ptr::ContextPtr;
use super::super::stack::{Raised, Stack};

type Done = Result<c_int, Raised>;

/// `math.random`.
pub(super) fn random(stack: &Stack, context: &mut ContextPtr) -> Done {
    let count = stack.len();
    let bound = |index| stack.check_int(index) as f64;
    let (low, high) = match count {
        0 => {
            stack.push_number(context.next_fraction());
            return Ok(1);
        }
        1 => (1.0, bound(1)),
        2 => (bound(1), bound(2)),
        _ => return Err(Raised::Message("wrong number of arguments")),
    };
    if low > high {
        stack.fail_argument(count, c"interval is empty");
    }
    let fraction = context.next_fraction();
    stack.push_number((fraction * (high - low + 1.0)).floor() + low);
    Ok(1)
}

/// `math.randomseed`.
pub(super) fn randomseed(stack: &Stack, context: &mut ContextPtr) -> Done {
    context.random.seed(stack.check_int(1) as f64);
    Ok(0)
}
