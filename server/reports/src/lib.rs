//! What Darter reports about itself: INFO, metrics, warnings and the status page.
