//! The section Modules.

use super::{Report, Text};
use engine::session::built_in::{BUILT_IN, BuiltIn};

pub(super) fn write(_: &Report, text: &mut Text) {
    for BuiltIn { name, version, .. } in BUILT_IN {
        let rest = "api=1,filters=0,usedby=[],using=[],options=[]";
        text.line("module", format_args!("name={name},ver={version},{rest}"));
    }
}
