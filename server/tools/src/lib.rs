//! Darter's command-line tools: backup, restore, check and cluster.
