package app

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/stintv0"
)

const (
	// defaultReuse is the number of jobs that one process runs. It bounds leaks.
	defaultReuse  = 1000
	watchInterval = 300 * time.Millisecond
)

// runCommand runs deploy or declare, and returns the exit code.
func (a Application) runCommand(words []string) (int, error) {
	// Unlike os.Executable, this keeps a symlink such as "current".
	own, _ := exec.LookPath(os.Args[0])
	own, _ = filepath.Abs(own)
	request := &stintv0.DeclareRequest{Application: a.Name}
	flags := flag.NewFlagSet("deploy and declare", flag.ContinueOnError)
	flags.BoolVar(&request.DryRun, "dry-run", false, "only show the changes; exit with 2 if there are any")
	flags.BoolVar(&request.Prune, "prune", false, "also remove what the set has besides the application")
	flags.BoolVar(&request.Keep, "keep", false, "leave the actions that the application no longer has")
	flags.BoolVar(&request.TakeOver, "take-over", false, "take actions that belong to another set")
	watches := flags.Bool("watch", false, "build and deploy again whenever a file below this directory is saved")
	program := flags.String("program", own, "this program's path on the workers")
	revision := flags.String("revision", "", "the code's version, such as a commit (default: a hash of the program)")
	set := flags.String("set", a.Name, "the name of the declaration set")
	if len(words) == 0 || words[0] != "deploy" && words[0] != "declare" || flags.Parse(words[1:]) != nil || flags.NArg() > 0 {
		return 1, errors.New("expected deploy or declare; `deploy --help` lists the options")
	} else if *watches {
		return 1, watch(own, words)
	} else if strings.Contains(*program, "/go-build") {
		return 1, errors.New("workers cannot use the temporary program of `go run`: build it, or pass --program")
	}
	if *revision == "" {
		code, err := os.ReadFile(own)
		if err != nil {
			return 1, err
		}
		*revision = fmt.Sprintf("%.8x", sha256.Sum256(code))
	}
	var text strings.Builder
	if err := toml.NewEncoder(&text).Encode(a.declarations(*set, *program, *revision)); err != nil {
		return 1, err
	}
	if request.Text = text.String(); words[0] == "declare" {
		_, err := fmt.Print(request.Text)
		return 0, err
	}
	return deploy(request)
}

func (a Application) declarations(set, program, revision string) Keys {
	actions := Keys{}
	for name, action := range a.Actions {
		parameters := Keys{}
		for _, parameter := range action.Optional {
			parameters[parameter] = Keys{"required": false}
		}
		for _, parameter := range action.Required {
			parameters[parameter] = Keys{"required": true}
		}
		keys := Keys{"application": a.Name, "parameters": parameters, "code_version": action.version()}
		if action.oldestVersion() < action.version() {
			keys["code_reads_from"] = action.oldestVersion()
		}
		// A shared process is not replaced after a number of jobs, unless the application asks for that.
		own := merge(merge(Keys{"concurrency": 1}, a.Defaults), action.Keys)
		if fmt.Sprint(own["concurrency"]) != "1" && own["reuse"] == nil {
			keys["reuse"] = 0
		}
		actions[name] = merge(keys, action.Keys)
	}
	command := []string{strings.NewReplacer("{", "{{", "}", "}}").Replace(program)}
	keys := Keys{"command": command, "working_dir": filepath.Dir(program), "code_revision": revision, "describe": true, "reuse": defaultReuse}
	keys["large_values"] = true
	return Keys{"set": set, "applications": Keys{a.Name: merge(keys, a.Defaults)}, "actions": actions}
}

func merge(keys, overrides Keys) Keys {
	for key, value := range overrides {
		keys[key] = value
	}
	return keys
}

func deploy(request *stintv0.DeclareRequest) (int, error) {
	client, err := stint.New(stint.Options{})
	if err != nil {
		return 1, err
	}
	defer client.Close()
	response, err := stintv0.NewDeclarationsClient(client).Declare(context.Background(), request)
	if err != nil {
		return 1, err
	}
	for _, difference := range response.Differences {
		fmt.Println(strings.TrimRight(difference.Text, "\n"))
	}
	if response.LeftOut > 0 {
		fmt.Println("and", response.LeftOut, "more changes")
	}
	for _, line := range response.Remaining {
		fmt.Println("!", line)
	}
	for _, warning := range response.Warnings {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
	outcome, code := "deployed", 0
	if !response.Changed {
		outcome = "nothing to change"
	} else if response.DryRun {
		outcome, code = "dry run, nothing was changed", 2
	}
	fmt.Printf("set %s: %s\n", response.Set, outcome)
	return code, nil
}

// watch replaces the program and repeats its command after each change, until Ctrl-C.
func watch(program string, words []string) error {
	build, isKnown := debug.ReadBuildInfo()
	if !isKnown || build.Path == "command-line-arguments" {
		return errors.New("--watch needs a program that was built from a package, as by `go build ./cmd/jobs`")
	}
	for deployed := "nothing"; ; time.Sleep(watchInterval) {
		if current := sourceTimes(); current != deployed {
			deployed = current
			if succeeds("go", "build", "-o", program, build.Path) {
				succeeds(program, append(words, "--watch=false")...)
			}
			fmt.Println("watching for changes; stop with Ctrl-C")
		}
	}
}

func sourceTimes() string {
	var times strings.Builder
	// A file that vanishes during the walk is a change like any other.
	_ = filepath.Walk(".", func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.IsDir() && path != "." && strings.HasPrefix(info.Name(), ".") {
			return filepath.SkipDir
		} else if err == nil && (filepath.Ext(path) == ".go" || info.Name() == "go.mod") {
			fmt.Fprintln(&times, path, info.ModTime().UnixNano())
		}
		return nil
	})
	return times.String()
}

func succeeds(program string, words ...string) bool {
	command := exec.Command(program, words...)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	err := command.Run()
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", program, err)
	}
	return err == nil
}
