//! Shrinks a failing history.

use super::play::{Failure, Start, play};
use super::script::Step;

/// Removes steps for as long as the history still fails. Returns the shortest history and its failure.
pub(crate) fn shrink(
    start: Start,
    mut steps: Vec<Step>,
    mut failure: Failure,
) -> (Vec<Step>, Failure) {
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    steps.truncate(failure.step + 1);
    let mut size = steps.len() / 2;
    while size > 0 {
        let mut from = 0;
        while from + size <= steps.len() {
            let mut fewer = steps.clone();
            fewer.drain(from..from + size);
            match play(start, &fewer) {
                Ok(_) => from += size,
                Err(other) => {
                    fewer.truncate(other.step + 1);
                    (steps, failure) = (fewer, other);
                }
            }
        }
        size /= 2;
    }
    std::panic::set_hook(hook);
    (steps, failure)
}
