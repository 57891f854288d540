// Package app deploys and runs an application: actions that share one program, its processes, defaults and a limit.
package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
)

const (
	// otherCodeSnooze is the delay of a job that has reached a worker without the code for it.
	otherCodeSnooze = 10 * time.Second
	// misfitAttemptsMax is the attempts for which a job waits if the code is too old for it. The delay grows with each.
	misfitAttemptsMax = 26
	// deploymentWaitSeconds limits a job's wait for the deployment of an action that it submits. It holds its slot.
	deploymentWaitSeconds = 900
)

// served has the actions whose jobs this process runs, also by their former names.
var served = map[string]Action{}

// Keys are the keys of a table in a jobs file.
type Keys = map[string]any

// Application is the unit of a deployment.
type Application struct {
	Name    string
	Actions map[string]Action
	// Defaults are the keys of [applications.NAME], such as max_running or retries.
	Defaults Keys
	Hooks    job.Hooks
}

// Action is one kind of job.
type Action struct {
	// Handler runs a job, as for [job.Serve].
	Handler func(context.Context, job.Run) (any, error)
	// Required and Optional name all parameters that the handler reads. A job with others waits for other code.
	Required, Optional []string
	// Version is raised when older code would misread a value. Workers with a lower one then leave the action's jobs.
	Version uint8
	// Keys are the other keys of [actions.NAME].
	Keys Keys
}

// Main runs the command in the program's arguments, deploy or declare, or else the worker's jobs. It exits the process.
func Main(application Application) {
	isDescribed := os.Getenv("STINT_DESCRIBE") != ""
	if len(os.Args) > 1 || !isDescribed && os.Getenv("STINT_RESULT") == "" {
		exit(application.runCommand(os.Args[1:]))
	}
	for name, action := range application.Actions {
		served[name] = action
		if former, isSet := action.Keys["renamed_from"].(string); isSet && served[former].Handler == nil {
			served[former] = action
		}
	}
	if isDescribed {
		exit(0, describe())
	}
	job.ServeWith(application.Hooks, func(ctx context.Context, run job.Run) (any, error) {
		// The worker has checked the job, but the program may have been replaced since.
		if action, exists := served[run.Action]; exists && run.HasParameters(action.Required, action.Optional) {
			if run.Version > action.version() {
				return nil, waitForCode(run, fmt.Errorf("the job has version %d, but this code of %s has %d", run.Version, run.Action, action.version()))
			}
			return action.Handler(ctx, run)
		}
		fmt.Fprintf(os.Stderr, "stint: this worker's code of %s cannot run the job\n", application.Name)
		return nil, job.Snooze(otherCodeSnooze)
	})
}

func (a Action) version() int {
	if a.Version == 0 {
		return 1
	}
	return int(a.Version)
}

// waitForCode returns the error that lets a job wait for other code, and after about an hour fail.
func waitForCode(run job.Run, reason error) error {
	if run.Attempt > misfitAttemptsMax {
		return job.NoRetry(reason)
	}
	fmt.Fprintln(os.Stderr, "stint: waiting for code that fits:", reason)
	return job.Snooze(otherCodeSnooze * time.Duration(run.Attempt))
}

// Submit submits a job of one of the application's actions, with that action's Version.
func (a Application) Submit(ctx context.Context, client *stint.Client, action string, parameters map[string]string) (*stintv0.Job, error) {
	own, exists := a.Actions[action]
	if !exists {
		return nil, fmt.Errorf("the application %s has no action %q", a.Name, action)
	}
	return submit(ctx, client, request(action, parameters, own.version()))
}

// request returns a submission whose parameters have a version, unless that is 0.
func request(action string, parameters map[string]string, version int) *stintv0.SubmitJobRequest {
	request := &stintv0.SubmitJobRequest{Action: action}
	if parameters != nil {
		request.Parameters = &stintv0.StringMap{Entries: parameters}
	}
	if version > 0 {
		request.Encodings = &stintv0.StringMap{Entries: map[string]string{}}
		for name := range parameters {
			request.Encodings.Entries[name] = fmt.Sprintf(`{"type":"any","version":%d}`, version)
		}
	}
	return request
}

// Submit is like [Application.Submit] for the application that Main runs, and also takes other actions. It waits
// if the application has the action, but the cluster not yet.
func Submit(ctx context.Context, client *stint.Client, action string, parameters map[string]string) (*stintv0.Job, error) {
	version := 0
	if own, exists := served[action]; exists {
		version = own.version()
	}
	return submit(ctx, client, request(action, parameters, version))
}

func submit(ctx context.Context, client *stint.Client, request *stintv0.SubmitJobRequest) (*stintv0.Job, error) {
	action := request.Action
	_, isOwn := served[action]
	for seconds := 0; ; seconds++ {
		submitted, err := client.SubmitJob(ctx, request)
		var refusal *stint.RefusedError
		isUndeclared := errors.As(err, &refusal) && (refusal.Code == "NOT_AUTHORIZED" || refusal.Code == "NO_SUCH_ACTION")
		if !isOwn || !isUndeclared || refusal.IsRepetition || seconds == deploymentWaitSeconds {
			return submitted, err
		} else if seconds == 0 {
			fmt.Fprintf(os.Stderr, "stint: waiting for `deploy` to declare %s: %v\n", action, err)
		}
		time.Sleep(time.Second)
	}
}

// describe tells the worker which jobs this program can run.
func describe() error {
	type names struct {
		Required []string `json:"required,omitempty"`
		Optional []string `json:"optional,omitempty"`
	}
	actions, has := map[string]names{}, map[string][]string{}
	for name, action := range served {
		actions[name] = names{action.Required, action.Optional}
		for version := action.Version; version > 0; version-- {
			has[name] = append(has[name], fmt.Sprint("version ", version))
		}
	}
	return json.NewEncoder(os.Stdin).Encode(Keys{"actions": actions, "has": has})
}

func exit(code int, err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		code = 1
	}
	os.Exit(code)
}
