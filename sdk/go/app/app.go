// Package app deploys and runs an application: actions that share one program, its processes, defaults and a limit.
package app

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/stint/stint/sdk/go/job"
)

const (
	// otherCodeSnooze is the delay of a job that has reached a worker without the code for it.
	otherCodeSnooze = 10 * time.Second
	// misfitAttemptsMax is the attempts for which a job waits if the code cannot read it. The delay grows with each.
	misfitAttemptsMax = 26
)

// served is the application whose jobs this process runs. It also has its actions by their former names.
var served = Application{Actions: map[string]Action{}}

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
	// Version is raised when a parameter changes its meaning. A job waits for code that reads its version. The default is 1.
	Version uint8
	// ReadsFrom is the oldest version that the handler also reads, by testing run.Version. The default is Version.
	ReadsFrom uint8
	// Keys are the other keys of [actions.NAME].
	Keys Keys
}

// Main runs the command in the program's arguments, deploy or declare, or else the worker's jobs. It exits the process.
func Main(application Application) {
	for name, action := range application.Actions {
		if action.oldestVersion() > action.version() {
			exit(1, fmt.Errorf("action %s: ReadsFrom is %d, which is above its Version of %d", name, action.ReadsFrom, action.version()))
		}
	}
	isDescribed := os.Getenv("STINT_DESCRIBE") != ""
	if len(os.Args) > 1 || !isDescribed && os.Getenv("STINT_RESULT")+os.Getenv("STINT_CONCURRENCY") == "" {
		exit(application.runCommand(os.Args[1:]))
	}
	served.Name = application.Name
	for name, action := range application.Actions {
		served.Actions[name] = action
		if former, isSet := action.Keys["renamed_from"].(string); isSet && served.Actions[former].Handler == nil {
			served.Actions[former] = action
		}
	}
	if isDescribed {
		exit(0, describe())
	}
	job.ServeWith(application.Hooks, func(ctx context.Context, run job.Run) (any, error) {
		// The worker has checked the job, but the program may have been replaced since.
		if action, exists := served.Actions[run.Action]; exists && run.HasParameters(action.Required, action.Optional) {
			if run.Version > action.version() || run.Version != 0 && run.Version < action.oldestVersion() {
				return nil, waitForCode(run, fmt.Errorf("the job has version %d, but this code of %s reads %d to %d",
					run.Version, run.Action, action.oldestVersion(), action.version()))
			}
			return action.Handler(ctx, run)
		}
		fmt.Fprintf(run.Stderr(), "stint: this worker's code of %s cannot run the job\n", application.Name)
		return nil, job.Snooze(otherCodeSnooze)
	})
}

func (a Action) version() int {
	if a.Version == 0 {
		return 1
	}
	return int(a.Version)
}

func (a Action) oldestVersion() int {
	if a.ReadsFrom == 0 {
		return a.version()
	}
	return int(a.ReadsFrom)
}

// waitForCode returns the error that lets a job wait for other code, and after about an hour fail.
func waitForCode(run job.Run, reason error) error {
	if run.Attempt > misfitAttemptsMax {
		return job.NoRetry(reason)
	}
	fmt.Fprintln(run.Stderr(), "stint: waiting for code that fits:", reason)
	return job.Snooze(otherCodeSnooze * time.Duration(run.Attempt))
}

// describe tells the worker which jobs this program can run.
func describe() error {
	type names struct {
		Required []string `json:"required,omitempty"`
		Optional []string `json:"optional,omitempty"`
	}
	actions, has := map[string]names{}, map[string][]string{}
	for name, action := range served.Actions {
		actions[name] = names{action.Required, action.Optional}
		for version := action.version(); version >= action.oldestVersion(); version-- {
			has[name] = append(has[name], fmt.Sprint("version ", version))
		}
	}
	return json.NewEncoder(os.Stdin).Encode(Keys{"actions": actions, "has": has, "large_values": true})
}

func exit(code int, err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		code = 1
	}
	os.Exit(code)
}
