//! Heads that contradict the rest of their row.

use crate::driver::table;
use engine::command::head::*;
use engine::command::spec::Command;

fn check_like(other: &[u8], head: Head) {
    let other = table().row(table().top(other).unwrap());
    checked(&[&[Box::leak(Box::new(Command { head, ..*other }))]]);
}

#[test]
#[should_panic(expected = "Head::write")]
fn a_write_without_an_effect_is_refused() {
    check_like(b"hset", Head::read("new", Needs::Value, Route::ByKey));
}

#[test]
#[should_panic(expected = "outline")]
fn a_read_without_needs_is_refused() {
    check_like(b"get", Head::server("new", Route::ByKey));
}

#[test]
#[should_panic(expected = "pieces")]
fn a_list_command_without_pieces_is_refused() {
    check_like(b"lindex", Head::read("new", Needs::Value, Route::ByKey));
}
