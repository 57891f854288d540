// Package job runs a function as a job's process: for one job, with `reuse` for many in sequence, or with `concurrency`
// for many at once.
package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"
)

// signalTimeout limits the wait for the worker's SIGTERM after the deadline. Its timer starts a moment after ours.
const signalTimeout = 5 * time.Second

// VersionParameter carries the version of an application's job that has no other parameter.
const VersionParameter = "stint_version"

// parameterPrefix starts the variable of each parameter.
const parameterPrefix = "STINT_PARAM_"

// Run is the job that a handler is called for. Its values stay the same when the process moves on to another job.
type Run struct {
	ID, Action string
	// Attempt starts at 1 and continues across retries.
	Attempt int
	// Lease is the fencing token, which is higher for a newer run.
	Lease uint64
	// RetriesLeft is the number of retries that a failure of this job still has.
	RetriesLeft int
	// Traceparent and Tracestate are the submitter's W3C trace context, or empty.
	Traceparent, Tracestate string
	// Version is that of the application's action when the job was submitted, or 0.
	Version int
	// variables is a pointer, so that a Run is comparable. It is nil in a Run that a test has built.
	variables *map[string]string
	// problem is the reason why the parameters could not be read.
	problem error
	// shared is nil if the job has its process to itself.
	shared *sharedJob
}

// Hooks are functions that run with each job, under its lease. Each may be nil.
type Hooks struct {
	// Before runs first, and returns the context for the rest of the job. After an error, the handler does not run.
	Before func(context.Context, Run) (context.Context, error)
	// OnFailure runs if the job fails or panics, but not for a [Snooze]. Its own panic is only printed.
	OnFailure func(context.Context, Run, error)
	// OnFinalFailure runs after OnFailure if the job gets no retry. Its own panic is only printed.
	OnFinalFailure func(context.Context, Run, error)
	// After runs last, whatever the outcome. Its own panic is only printed.
	After func(context.Context, Run)
}

// Parameter returns a parameter, or "" if the job has none of that name.
func (r Run) Parameter(name string) string {
	return r.variable(variableOf(name))
}

// HasParameters reports whether the job has all required parameters, and otherwise only optional ones.
func (r Run) HasParameters(required, optional []string) bool {
	if r.variables == nil {
		r = currentRun()
	}
	given := map[string]bool{}
	for name := range *r.variables {
		if strings.HasPrefix(name, parameterPrefix) {
			given[name] = true
		}
	}
	for _, name := range required {
		if !given[variableOf(name)] {
			return false
		}
		delete(given, variableOf(name))
	}
	for _, name := range optional {
		delete(given, variableOf(name))
	}
	delete(given, variableOf(VersionParameter))
	return len(given) == 0
}

func variableOf(parameter string) string {
	return parameterPrefix + strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return '_'
		}
		return unicode.ToUpper(r)
	}, parameter)
}

// Progress reports a percentage and a message. Pass -1 if the percentage is unknown. The worker limits the rate.
func (r Run) Progress(percent int, message string) {
	if r.shared == nil && r.variable("STINT_LEASE") != os.Getenv("STINT_LEASE") {
		return
	}
	amount := strconv.Itoa(percent)
	if percent < 0 {
		amount = "-"
	} else if percent > 100 {
		amount = "100"
	}
	fmt.Fprintf(r.Stderr(), "::stint-progress %s %.200s\n", amount, strings.NewReplacer("\n", " ", "\r", " ").Replace(message))
}

// Stdout returns the writer for the job's output. With `concurrency`, os.Stdout belongs to no job.
func (r Run) Stdout() io.Writer {
	if r.shared == nil {
		return os.Stdout
	}
	return output{r.shared, "out", os.Stdout}
}

// Stderr is like [Run.Stdout], for errors.
func (r Run) Stderr() io.Writer {
	if r.shared == nil {
		return os.Stderr
	}
	return output{r.shared, "err", os.Stderr}
}

func (r Run) variable(name string) string {
	if r.variables == nil {
		return os.Getenv(name)
	}
	return (*r.variables)[name]
}

// Serve calls handler for each job that the worker gives this process, and then exits the process. The context ends
// when the job is canceled, its deadline passes, or its worker shuts down.
//
// The returned value becomes the job's result: nothing for nil, a []byte unchanged, and anything else as JSON. After an
// error or a panic, the job fails with that reason. With `concurrency`, each job has its own goroutine.
// Otherwise the process exits after a panic, or if a job leaves a goroutine behind, so that no other job inherits it.
func Serve[T any](handler func(context.Context, Run) (T, error)) {
	ServeWith(Hooks{}, handler)
}

// ServeWith is like [Serve], with hooks.
func ServeWith[T any](hooks Hooks, handler func(context.Context, Run) (T, error)) {
	if os.Getenv("STINT_CONCURRENCY") != "" {
		serveShared(func(ctx context.Context, run Run) error {
			_, err := runJob(ctx, run, hooks, handler, false)
			return err
		})
	}
	if os.Getenv("STINT_RESULT") == "" {
		fmt.Fprintln(os.Stderr, "STINT_RESULT is not set: run this program as the command of a stint action")
		os.Exit(2)
	}
	isWarm := os.Getenv("STINT_REUSE") != ""
	os.Unsetenv("STINT_REUSE")
	if isWarm {
		awaitFirstJob()
	}
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	go printStacksWhenStopped(ctx)
	worker, run, known := takeSocket(), currentRun(), goroutines()
	for {
		// An After hook may exit the process or use the file, so the result must be there by then.
		inline, err := runJob(ctx, run, hooks, handler, isWarm && hooks.After == nil)
		code := 0
		if err != nil {
			code = 1
		}
		if !isWarm || ctx.Err() != nil || errors.Is(err, errPanic) {
			writeInstead(run, inline)
			os.Exit(code)
		}
		current := goroutines()
		if leftover(known, current) != "" {
			// The goroutine may exit the process.
			writeInstead(run, inline)
			inline, current = nil, waitForLeftovers(known)
		}
		if stack := leftover(known, current); stack != "" {
			fmt.Fprintf(os.Stderr, "stint: the job left a goroutine behind, so its process exits; wait for it in the handler\n%s\n", stack)
			os.Exit(code)
		}
		run, known = worker.nextJob(run, code, inline), current
	}
}

// printStacksWhenStopped shows where a handler hangs if it ignores the end of its context.
func printStacksWhenStopped(process context.Context) {
	<-process.Done()
	// A shutdown hook that resets the signal and raises it again must not cut the job's stop_timeout short.
	signal.Ignore(syscall.SIGTERM)
	for _, stack := range goroutines() {
		if hasOwnCode(stack) {
			fmt.Fprintf(os.Stderr, "stint: the job was stopped with SIGTERM in %s\n", stack)
		}
	}
}

// currentRun returns the run that the environment describes now.
func currentRun() Run {
	own := map[string]string{}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		own[name] = value
	}
	return runOf(own)
}

// runOf returns the run that has these variables.
func runOf(own map[string]string) Run {
	var problem error
	// Parameters that are in a file stay out of the environment, where they would keep a job from starting programs.
	if path := own["STINT_VARIABLES_FILE"]; path != "" {
		data, err := os.ReadFile(path)
		if problem = err; err == nil {
			problem = json.Unmarshal(data, &own)
		}
	}
	version := 0
	for name, value := range own {
		if !strings.HasPrefix(name, "STINT_ENCODING_") {
			continue
		}
		var encoding struct{ Version int }
		if json.Unmarshal([]byte(value), &encoding) == nil && encoding.Version > version {
			version = encoding.Version
		}
	}
	run := Run{Version: version, ID: own["STINT_JOB_ID"], Action: own["STINT_ACTION"], variables: &own, problem: problem}
	run.Traceparent, run.Tracestate = own["STINT_TRACEPARENT"], own["STINT_TRACESTATE"]
	run.Attempt, _ = strconv.Atoi(own["STINT_ATTEMPT"])
	run.RetriesLeft, _ = strconv.Atoi(own["STINT_RETRIES_LEFT"])
	run.Lease, _ = strconv.ParseUint(own["STINT_LEASE"], 10, 64)
	return run
}

// runJob calls the hooks and the handler, and writes the result or the failure. With mayReply, it returns a result that
// fits in the reply instead of writing it. The context process ends when the worker stops the job.
func runJob[T any](process context.Context, run Run, hooks Hooks, handler func(context.Context, Run) (T, error), mayReply bool) (inline []byte, err error) {
	ctx, end := jobContext(process, run)
	defer end()
	err = recovering(func() error {
		if err := markUnfinished(run); err != nil {
			return err
		}
		if run.problem != nil {
			return fmt.Errorf("reading the job's parameters: %w", run.problem)
		}
		if hooks.Before != nil {
			derived, err := hooks.Before(ctx, run)
			if err != nil {
				return err
			}
			ctx = run.shared.attach(derived)
		}
		value, err := handler(ctx, run)
		if err != nil {
			return err
		}
		err = recovering(func() (err error) {
			inline, err = keepResult(run, value, mayReply && ctx.Err() == nil)
			return err
		})
		if err != nil {
			return resultLost(err)
		}
		return nil
	})
	if err != nil {
		writeFailure(run, err)
	}
	if err != nil && !isSnooze(err) {
		fmt.Fprintln(run.Stderr(), err)
		if hooks.OnFailure != nil {
			callHook(run, "OnFailure", func() { hooks.OnFailure(ctx, run, err) })
		}
		if hooks.OnFinalFailure != nil && (run.RetriesLeft == 0 || directiveOf(err) == "no-retry") {
			callHook(run, "OnFinalFailure", func() { hooks.OnFinalFailure(ctx, run, err) })
		}
	}
	if hooks.After != nil {
		callHook(run, "After", func() { hooks.After(ctx, run) })
	}
	return inline, err
}

// jobContext returns a context with the job's deadline, and the function that ends it.
func jobContext(process context.Context, run Run) (context.Context, func()) {
	ms, err := strconv.ParseInt(run.variable("STINT_DEADLINE_MS"), 10, 64)
	if err != nil {
		return context.WithCancel(process)
	}
	ctx, cancel := context.WithDeadline(process, time.UnixMilli(ms))
	return ctx, func() {
		// A handler that stops early and returns no error would count as done, if it ended before the worker's timer.
		if cancel(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			if run.shared != nil {
				<-process.Done() // An exit would interrupt the other jobs.
			}
			select {
			case <-process.Done():
			case <-time.After(signalTimeout):
				fmt.Fprintln(os.Stderr, "stint: the job ran longer than its deadline")
				os.Exit(1)
			}
		}
	}
}

var errPanic = errors.New("panic")

// recovering converts a panic to an error.
func recovering(call func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v\n\n%s", errPanic, cause, debug.Stack())
		}
	}()
	return call()
}

func callHook(run Run, name string, call func()) {
	if err := recovering(func() error { call(); return nil }); err != nil {
		fmt.Fprintf(run.Stderr(), "stint: the %s hook failed: %v\n", name, err)
	}
}
