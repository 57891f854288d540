//! Filtered job lists, bulk operations and queues.

mod bulk;
mod filters;
mod queues;
