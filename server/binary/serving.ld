/* Places the code that every server runs side by side. The kernel maps code in pieces of 64 KiB, so 0.5 MB of scattered functions
   would keep 4 MB resident. A pattern is a part of a mangled name: each module follows its length. One that matches nothing does
   no harm. */
SECTIONS {
    .text.serving : {
        /* Ticks and clients */
        *(.text.*7runtime* .text.*6server6driver* .text.*server..driver* .text.*6server4core* .text.*6server8sessions*)
        *(.text.*6server8commands7context* .text.*10connection4ping* .text.*6server10monitoring* .text.*6server3log*)
        *(.text.*6server7balance* .text.*6server6pubsub8batching* .text.*6server6pubsub8delivery*)
        /* Commands on strings */
        *(.text.*6engine5order* .text.*6engine5shard* .text.*6engine7command* .text.*6engine8commands6string*)
        *(.text.*4data3key* .text.*4data4resp* .text.*4data5table* .text.*4data8keyspace* .text.*8ValueRef*)
        /* Checks of other features that run even if these are not in use */
        *(.text.*check_failover* .text.*check_full_sync* .text.*run_member_* .text.*7members4held* .text.*may_snapshot*)
        *(.text.*publish_script_trace* .text.*end_tracking* .text.*broadcast_invalid* .text.*publish_notices*)
        *(.text.*resume_cross_shard_runs* .text.*11replication8refusals* .text.*8snapshot7refusal*)
        /* The allocator */
        *(.text._rjem_malloc* .text._rjem_sdallocx .text._rjem_realloc .text._rjem_rallocx .text.do_rallocx* .text.*_arena_ralloc*)
        /* Threads that wait */
        *(.text.*15ShutdownSignals* .text.*6server5serve3run* .text.*12RunningCores4join* .text.*3std6thread* .text.*catch_unwind*)
        *(.text.*4sync4mpmc*4recv* .text.*4sync4mpmc5waker*)
        /* INFO */
        *(.text.*6server4info* .text.*7reports4info* .text.*6server8commands4info* .text.*EvictionPolicy*)
        /* The standard library */
        *(.text.*4core3fmt* .text.*4core3num* .text.*4core3str* .text.*Display* .text.*itoa*)
        *(.text.*5alloc3fmt* .text.*5alloc3str* .text.*5alloc6string* .text.*7raw_vec* .text.*9vec_deque* .text.*___rust_*)
        *(.text.*4core4hash* .text.*core..hash* .text.*9hashbrown* .text.*5btree6remove* .text.*type_id*)
        *(.text.*3std2fs* .text.*3std2io* .text.*3std3sys* .text.*3std4time* .text.*6rustix*)
        *(.text.*drop_in_place*server..* .text.*drop_in_place*data..* .text.*drop_in_place*u8*)
        *(.text.*drop_in_place*)
        *(.text.*6FnOnce*)
    }
} INSERT BEFORE .text;
