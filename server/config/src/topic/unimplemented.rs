//! Parameters of Redis, its modules and Valkey that this server knows but does not implement. Stock files name them with their
//! defaults, which are accepted. Any other value asks for something that the server would not do, so it is refused.

use crate::value::{Kind, Reason, Value, ValueLine, single};

/// The value of such a parameter, which never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OnlyDefault {
    /// The default that CONFIG GET shows, and then the defaults of other servers or versions.
    defaults: &'static [&'static str],
    /// The reason why other values are refused.
    why: &'static str,
}

impl Value for OnlyDefault {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        let word = single(words)?;
        let is_word = |default: &&str| word.eq_ignore_ascii_case(default.as_bytes());
        if self.defaults.iter().any(is_word) {
            return Ok(());
        }
        let (why, default) = (self.why, self.defaults[0]);
        Err(format!("{why}: only '{default}' is accepted, or remove the line").into())
    }

    fn show(&self) -> Vec<u8> {
        self.defaults[0].into()
    }

    /// A line could give the server that wrote the file the default of another kind of server, which it would refuse.
    fn lines(&self, _: &Self, _: &Kind) -> Vec<ValueLine> {
        Vec::new()
    }
}

/// Declares the topic. The parameters are grouped by the reason why other values than their defaults are refused.
macro_rules! only_defaults {
    ($( $why:literal => { $( $field:ident : $name:literal = $defaults:expr $(, $mark:ident)?; )+ } )+) => {
        topic! {
            /// Parameters of other servers that are accepted only with their defaults.
            pub struct Unimplemented in unimplemented {
                $($(
                    /// A parameter of Redis 8, one of its modules, or Valkey 9.
                    $field: OnlyDefault = OnlyDefault { defaults: &$defaults, why: $why }, $name, Kind::Special("default"),
                        [HIDDEN | OWN | ONLY_DEFAULT $(| $mark)?], ignored $why;
                )+)+
            }
        }
    };
}

only_defaults! {
    "this server has no such feature" => {
        rdma_port: "rdma-port" = ["0"];
    }
    "this server has no command BACKUP; `darter backup` and `darter restore` do its work" => {
        backupdirname: "backupdirname" = ["backupdir"];
        backup_sealed_ttl: "backup-sealed-ttl" = ["0"];
        preload_file: "preload-file" = [""];
    }
    "hashes share their field names by themselves" => {
        hash_min_template_entries: "hash-min-template-entries" = ["0"];
        hash_max_template_entries: "hash-max-template-entries" = ["0"];
        hash_rdb_load_min_template_entries: "hash-rdb-load-min-template-entries" = ["0"];
        hash_rdb_load_max_template_entries: "hash-rdb-load-max-template-entries" = ["0"];
        hash_rdb_load_template_disassembly_threshold: "hash-rdb-load-template-disassembly-threshold" = ["0"];
    }
    "bitmaps are always strings" => {
        bitmap_default_roaring: "bitmap-default-roaring" = ["no"];
    }
    "the replication stream is neither compressed nor throttled" => {
        repl_compression: "repl-compression" = ["no", "0"];
        repl_compression_max_latency: "repl-compression-max-latency" = ["100"];
        repl_throttling_enabled: "repl-throttling-enabled" = ["no"];
    }
    "snapshots never use a fork, so there is nothing to choose" => {
        forkless_infrastructure_enabled: "forkless-infrastructure-enabled" = ["no"];
        forkless_policy: "forkless-policy" = ["require-fork"];
    }
    "HOTKEYS START begins the search for hot keys" => {
        hotkeys_top_k: "hotkeys-top-k" = ["0"];
        hotkeys_sampling_percentage: "hotkeys-sampling-percentage" = ["1"];
        hotkeys_window_seconds: "hotkeys-window-seconds" = ["1"];
    }
    "the cluster elects the replica with the newest data" => {
        cluster_replica_priority: "cluster-replica-priority" = ["0"];
    }
    "the cluster bus has its own thread" => {
        priority_preemptive_poll_interval_us: "priority-preemptive-poll-interval-us" = ["2000"];
    }
    "cached scripts have a budget of their own" => {
        maxmemory_scripts: "maxmemory-scripts" = ["0"];
    }
    "INFO has no histograms of streams" => {
        stream_stats: "stream-stats" = ["no"];
    }
    "the groups of the key exchange are fixed" => {
        tls_groups: "tls-groups" = [""];
    }
    "a server has one certificate for its clients" => {
        tls_alt_cert_file: "tls-alt-cert-file" = [""];
        tls_alt_key_file: "tls-alt-key-file" = [""];
        tls_alt_key_file_pass: "tls-alt-key-file-pass" = [""], SECRET;
    }
    "incoming links are not checked for a name; `tls-check-hostname` and `tls-server-name` check outgoing ones" => {
        tls_expected_peer_name: "tls-expected-peer-name" = [""];
    }
    "JSON commands act as in Redis 8.8" => {
        json_auto_create_deep_paths: "json-auto-create-deep-paths" = ["no"];
        json_legacy_rdb_depth_limit: "json-legacy-rdb-depth-limit" = ["no"];
    }
    "search has no extensions and no dictionary for Chinese" => {
        search_ext_load: "search-ext-load" = [""];
        search_friso_ini: "search-friso-ini" = [""];
    }
    "this rule of search can't be changed" => {
        search_bm25std_tanh_factor: "search-bm25std-tanh-factor" = ["4"];
        search_cursor_read_size: "search-cursor-read-size" = ["1000"];
        search_enable_unstable_features: "search-enable-unstable-features" = ["no"];
        search_index_cursor_limit: "search-index-cursor-limit" = ["128"];
        search_min_phonetic_term_len: "search-min-phonetic-term-len" = ["3"];
        search_min_stem_len: "search-min-stem-len" = ["4"];
        search_multi_text_slop: "search-multi-text-slop" = ["100"];
        search_on_oom: "search-on-oom" = ["ignore", "return"];
        search_max_foreground_timeout_limit: "search-_max-foreground-timeout-limit" = ["60000"];
        search_print_profile_clock: "search-_print-profile-clock" = ["yes"];
    }
    "it tunes a mechanism that this server's search does not have" => {
        search_free_resource_on_thread: "search-_free-resource-on-thread" = ["yes"];
        search_numeric_compress: "search-_numeric-compress" = ["no"];
        search_numeric_ranges_parents: "search-_numeric-ranges-parents" = ["0"];
        search_prioritize_intersect_union_children: "search-_prioritize-intersect-union-children" = ["no"];
        search_bg_index_sleep_duration_us: "search-bg-index-sleep-duration-us" = ["1"];
        search_bg_index_sleep_gap: "search-bg-index-sleep-gap" = ["100"];
        search_concurrent_write_mode: "search-concurrent-write-mode" = ["no"];
        search_conn_per_shard: "search-conn-per-shard" = ["0"];
        search_cursor_reply_threshold: "search-cursor-reply-threshold" = ["1"];
        search_fork_gc_clean_numeric_empty_nodes: "search-fork-gc-clean-numeric-empty-nodes" = ["yes"];
        search_fork_gc_retry_interval: "search-fork-gc-retry-interval" = ["5"];
        search_fork_gc_sleep_before_exit: "search-fork-gc-sleep-before-exit" = ["0"];
        search_gc_scan_size: "search-gc-scan-size" = ["100"];
        search_index_threads: "search-index-threads" = ["8"];
        search_indexer_yield_every_ops: "search-indexer-yield-every-ops" = ["1000"];
        search_max_doctablesize: "search-max-doctablesize" = ["1000000"];
        search_max_expansions: "search-max-expansions" = ["200"];
        search_min_operation_workers: "search-min-operation-workers" = ["4"];
        search_no_gc: "search-no-gc" = ["no"];
        search_no_mem_pools: "search-no-mem-pools" = ["no"];
        search_partial_indexed_docs: "search-partial-indexed-docs" = ["no"];
        search_raw_docid_encoding: "search-raw-docid-encoding" = ["no"];
        search_threads: "search-threads" = ["20"];
        search_tiered_hnsw_buffer_limit: "search-tiered-hnsw-buffer-limit" = ["1024"];
        search_topology_validation_timeout: "search-topology-validation-timeout" = ["30000"];
        search_union_iterator_heap: "search-union-iterator-heap" = ["20"];
        search_upgrade_index: "search-upgrade-index" = [""];
        search_vss_max_resize: "search-vss-max-resize" = ["0"];
        search_workers_priority_bias_threshold: "search-workers-priority-bias-threshold" = ["1"];
    }
}
