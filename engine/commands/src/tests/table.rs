//! The table of all commands.

use engine::command::table::{CommandTable, Mode, RenameError};

#[test]
fn a_command_is_found_by_the_name_it_was_given() {
    let mut table = CommandTable::new(&crate::rows(), Mode::Server);
    let get = table.top(b"get").expect("GET is there");
    let all = table.top_level().count();
    assert_eq!(table.rename(b"GET", b"Fetch"), Ok(()));
    assert_eq!((table.top(b"get"), table.top(b"fetch")), (None, Some(get)));
    assert_eq!(table.full_name(get).to_string(), "get");
    assert_eq!(table.rename(b"get", b"x"), Err(RenameError::Unknown));
    assert_eq!(table.rename(b"del", b"SET"), Err(RenameError::Taken));
    assert_eq!(table.rename(b"fetch", b""), Ok(()));
    assert_eq!(table.top(b""), None);
    assert_eq!(
        table.top_level().count(),
        all - 2,
        "DEL and GET can't be called"
    );
    let object = table.top(b"object").expect("OBJECT is there");
    assert_eq!(table.rename(b"object", b"thing"), Ok(()));
    assert!(table.top(b"thing") == Some(object) && table.sub(object, b"freq").is_some());
}
