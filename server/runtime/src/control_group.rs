//! Finds the directories of the process's control groups, which have its limits and its accounts.

use std::path::{Path, PathBuf};

/// Returns the text of a file. Tests pass another function than [`read_file`].
pub type Reader<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// The text of a file of the system. None if it is missing, as on systems without that controller.
pub fn read_file(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

/// The directories in which a controller, such as `memory`, may have files for this process: that of its group, and then those of
/// the parents. In a container the mount point may be the group itself, so that only the last directory exists.
pub fn directories(controller: &str, read: Reader<'_>) -> Vec<PathBuf> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let mut found = Vec::new();
    for line in groups.lines() {
        let [_, controllers, group] = Vec::from_iter(line.splitn(3, ':'))[..] else {
            continue;
        };
        // Version 2 has one hierarchy, without a name. Version 1 has one for each controller.
        let is_wanted = |name: &&str| name.is_empty() || *name == controller;
        if let Some(hierarchy) = controllers.split(',').find(is_wanted) {
            let root = Path::new("/sys/fs/cgroup").join(hierarchy);
            let ancestors = Path::new(group.trim_start_matches('/')).ancestors();
            found.extend(ancestors.map(|group| root.join(group)));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_give_the_group_and_its_parents() {
        let groups = "4:cpuset:/\n3:cpu,cpuacct:/docker/a:b\nnonsense\n0::/pod\n";
        let expected = ["cpu/docker/a:b", "cpu/docker", "cpu", "pod", ""];
        assert_eq!(
            directories("cpu", &|_| Some(groups.to_owned())),
            expected.map(|path| Path::new("/sys/fs/cgroup").join(path))
        );
        assert!(directories("cpu", &|_| None).is_empty());
    }
}
