//! Votes and epochs: on disk before anyone learns them.

use super::*;

fn request(epoch: u64, id: &str) -> String {
    format!("SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 {epoch} {id}")
}

#[test]
fn a_vote_is_given_once_in_an_epoch() {
    let mut world = World::new(&[]);
    assert_eq!(world.text(&request(3, LOW)), format!("*3 :0 $40 {LOW} :3"));
    assert!(world.has_event(&format!("+vote-for-leader {LOW} 3")));
    assert!(world.has_event("+new-epoch 3"));
    assert_eq!(world.text(&request(3, HIGH)), format!("*3 :0 $40 {LOW} :3"));
    assert_eq!(world.text(&request(2, HIGH)), format!("*3 :0 $40 {LOW} :3"));
    assert_eq!(
        world.text(&request(4, HIGH)),
        format!("*3 :0 $40 {HIGH} :4")
    );
    assert_eq!(world.text(&request(9, "*")), "*3 :0 $1 * :0");
    assert!(world.file.contains(&"leader-epoch m 4".to_owned()));
    assert!(world.file.contains(&"current-epoch 4".to_owned()));
}

#[test]
fn a_vote_is_saved_before_it_is_sent() {
    let mut world = World::new(&[]);
    world.run(100);
    world.disk = Disk::Hangs;
    assert_eq!(world.ask(&request(3, LOW)), None);
    assert_eq!(world.ask(&request(3, HIGH)), None);
    assert!(!world.has_event(&format!("+vote-for-leader {LOW} 3")));
    let (save, lines) = world.unsaved.remove(0);
    assert!(lines.contains(&"leader-epoch m 3".to_owned()));
    world.send(Event::Saved { save });
    assert_eq!(world.replies.len(), 2);
    let leaders: Vec<String> = world
        .replies
        .values()
        .map(|reply| format!("{reply:?}"))
        .collect();
    assert_eq!(leaders[0], leaders[1]);
}

#[test]
fn a_vote_that_cannot_be_saved_is_not_given() {
    let mut world = World::new(&[]);
    world.disk = Disk::Full;
    assert_eq!(world.text(&request(3, LOW)), "*3 :0 $1 * :3");
    assert!(world.sentinel.is_save_failing());
    world.disk = Disk::Works;
    world.run(2000);
    assert!(!world.sentinel.is_save_failing());
    // The epoch counts as voted, because the file of the failed save may exist.
    assert_eq!(world.text(&request(3, HIGH)), "*3 :0 $1 * :3");
    assert_eq!(
        world.text(&request(4, HIGH)),
        format!("*3 :0 $40 {HIGH} :4")
    );
}

#[test]
fn after_a_restart_no_second_vote_is_given() {
    let mut world = World::new(&[]);
    world.text(&request(3, LOW));
    let file = std::mem::take(&mut world.file);
    let lines: Vec<&str> = file.iter().map(String::as_str).collect();
    let mut world = World::of(setup(&lines));
    assert_eq!(world.text(&request(3, HIGH)), "*3 :0 $1 * :3");
}

#[test]
fn an_epoch_is_announced_only_when_it_is_saved() {
    let mut world = World::with_sentinels(&[]);
    world.disk = Disk::Hangs;
    world.hello(101, LOW, 8, PRIMARY, 0);
    world.fake(PRIMARY).commands.clear();
    world.run(5000);
    let is_old = |one: &String| !one.starts_with("PUBLISH") || one.contains(&format!(",{ID},0,m,"));
    assert!(world.fake(PRIMARY).commands.iter().all(is_old));
    world.disk = Disk::Works;
    while let Some((save, _)) = world.unsaved.pop() {
        world.send(Event::Saved { save });
    }
    world.run(3000);
    let hello = format!("PUBLISH __sentinel__:hello 127.0.0.1,100,{ID},8,m,");
    assert!(world.fake(PRIMARY).got(&hello));
}

#[test]
fn epochs_that_leave_no_room_are_refused() {
    let mut world = World::with_sentinels(&[]);
    world.hello(101, LOW, u64::MAX, PRIMARY, 0);
    world.hello(101, LOW, 0, 2, u64::MAX);
    assert_eq!(world.text(&request(u64::MAX / 2, LOW)), "*3 :0 $1 * :0");
    assert_eq!(world.primary(), PRIMARY);
    assert_eq!(world.text(&request(1, LOW)), format!("*3 :0 $40 {LOW} :1"));
}
