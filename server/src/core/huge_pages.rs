//! Decides on core 0 when a thread looks for memory to turn into [huge pages](runtime::huge_pages).

use super::ServerCore;
use super::background::thread_result;
use engine::time::SteadyMillis;
use runtime::huge_pages::collapse_full_ranges;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

/// Bytes of data from which huge pages are worth their copy.
const LEAST_DATA: u64 = 32 << 20;
/// A pass follows when the data has grown by one of this many parts.
const GROWTH_PARTS: u64 = 32;
/// Time after which a pass follows anyway. Returning a small page splits its huge one, which may have filled again.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// State of the passes over the heap.
pub(super) enum HugePages {
    Waiting {
        /// End of the last pass.
        since: SteadyMillis,
        /// Least size of the data in bytes since that pass began.
        least_data: u64,
    },
    Running {
        /// Set when `huge-pages` is turned off, as a pass over a large heap takes minutes.
        is_cancelled: Arc<AtomicBool>,
    },
}

impl Default for HugePages {
    fn default() -> Self {
        HugePages::Waiting {
            since: SteadyMillis(0),
            least_data: 0,
        }
    }
}

/// Begins a pass if one is due, or cancels a pass that is no longer wanted.
pub(super) fn check_huge_pages(core: &mut ServerCore) {
    let context = &mut core.context;
    if let HugePages::Running { is_cancelled } = &core.huge_pages
        && !context.settings.general.huge_pages
    {
        is_cancelled.store(true, Ordering::Relaxed);
    }
    let HugePages::Waiting { since, least_data } = &mut core.huge_pages else {
        return;
    };
    let data = context.process.ledger.data_bytes();
    *least_data = data.min(*least_data);
    let is_due =
        data - *least_data > data / GROWTH_PARTS || context.steady.since(*since) > LONGEST_PAUSE;
    if !is_due || data < LEAST_DATA || !context.settings.general.huge_pages {
        return;
    }
    let is_cancelled = Arc::new(AtomicBool::new(false));
    core.huge_pages = HugePages::Running {
        is_cancelled: is_cancelled.clone(),
    };
    let is_disabled = context.settings.general.disable_thp;
    context.on_thread(
        move |_| collapse_full_ranges(is_disabled, &is_cancelled),
        move |core, result| {
            if let Some(Err(error)) = thread_result(result) {
                static LOGGED: Once = Once::new();
                LOGGED.call_once(|| {
                    tracing::info!(
                        "Lookups among many keys would be faster with huge pages: {error}"
                    )
                });
            }
            core.huge_pages = HugePages::Waiting {
                since: core.context.steady,
                least_data: data,
            };
        },
    );
}
