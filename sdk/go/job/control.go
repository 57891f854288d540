package job

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// NoRetry returns an error that fails the job without a retry.
func NoRetry(cause error) error {
	return &control{"no-retry", cause}
}

// RetryAfter returns an error that fails the job. Its retry, if one is left, is due after delay instead of the backoff.
func RetryAfter(delay time.Duration, cause error) error {
	return &control{"retry-after " + delayText(delay), cause}
}

// RetryAfterHoldingKey is like RetryAfter, and no job with the same concurrency key starts during the delay.
func RetryAfterHoldingKey(delay time.Duration, cause error) error {
	return &control{"retry-after " + delayText(delay) + " hold-key", cause}
}

// Snooze returns an error that runs the same job again after delay. This is no failure, and uses no retry.
func Snooze(delay time.Duration) error {
	return &control{"snooze " + delayText(delay), nil}
}

// control is an error with an instruction for the worker.
type control struct {
	directive string
	cause     error
}

func (c *control) Unwrap() error { return c.cause }

func (c *control) Error() string {
	if c.cause == nil {
		return c.directive
	}
	return c.cause.Error()
}

// directiveOf returns the instruction in an error or its causes, or "".
func directiveOf(err error) string {
	found := &control{}
	errors.As(err, &found)
	return found.directive
}

func isSnooze(err error) bool {
	return strings.HasPrefix(directiveOf(err), "snooze ")
}

// delayText formats a delay. A negative one is a moment that has passed, so it means no delay.
func delayText(delay time.Duration) string {
	if delay < 0 {
		delay = 0
	}
	return fmt.Sprintf("%dms", delay.Milliseconds())
}
