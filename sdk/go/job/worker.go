package job

import (
	"bufio"
	"encoding/json"
	"os"
	"strconv"
	"time"
)

// After a pause of wakePauseMin, a job starts with wakeTurns sleeps of a millisecond. Connection pools have goroutines
// that watch idle sockets, and those must first see the ones that closed while the process was stopped.
const (
	wakePauseMin = 100 * time.Millisecond
	wakeTurns    = 3
)

// workerSocket is the connection on which a warm process reports each job's outcome and receives the next job.
type workerSocket struct {
	file     *os.File
	messages *json.Decoder
}

// awaitFirstJob tells a worker that has asked for it that the code is loaded. If the worker gives the first job back, it
// loads the variables of the next.
func awaitFirstJob() {
	if os.Getenv("STINT_READY") == "" {
		return
	}
	os.Unsetenv("STINT_READY")
	// The worker sends nothing beyond the line that it is asked for, so the buffer can be dropped.
	reader := bufio.NewReader(os.Stdin)
	exchange := func(reply string) []byte {
		_, _ = os.Stdin.WriteString(reply) // After an error, the read fails too.
		line, err := reader.ReadBytes('\n')
		if err != nil {
			os.Exit(1)
		}
		return line
	}
	if string(exchange("ready\n")) == "\n" {
		return
	}
	var variables map[string]*string
	if json.Unmarshal(exchange("skip\n"), &variables) != nil {
		os.Exit(1)
	}
	setVariables(variables)
}

// takeSocket takes the worker's socket off os.Stdin, so that the handler does not read it.
func takeSocket() workerSocket {
	socket := workerSocket{os.Stdin, json.NewDecoder(os.Stdin)}
	os.Stdin, _ = os.Open(os.DevNull)
	return socket
}

// nextJob reports a job's exit code and inline result, and returns the next job. It exits if there is none.
func (w workerSocket) nextJob(finished Run, code int, inline []byte) Run {
	reply := strconv.Itoa(code)
	if inline != nil {
		// The worker does not remove the file of a job that has replied with its result.
		if err := os.Remove(finished.variable("STINT_RESULT")); err != nil && !os.IsNotExist(err) {
			writeInstead(finished, inline)
		} else if len(inline) > 0 {
			reply += "=" + string(inline)
		}
	}
	pausedAt := time.Now()
	if _, err := w.file.WriteString(reply + "\n"); err != nil {
		writeInstead(finished, inline)
		os.Exit(code)
	}
	var variables map[string]*string
	if w.messages.Decode(&variables) != nil {
		os.Exit(code)
	}
	for turn := 0; turn < wakeTurns && time.Since(pausedAt) > wakePauseMin; turn++ {
		time.Sleep(time.Millisecond)
	}
	return runOf(setVariables(variables))
}

// setVariables updates the environment, where nil means unset, and returns the variables that are set.
func setVariables(variables map[string]*string) map[string]string {
	own := make(map[string]string, len(variables))
	for name, value := range variables {
		if value == nil {
			os.Unsetenv(name)
			continue
		}
		own[name] = *value
		// With cgo, each change also calls the C library, which never frees the previous value.
		if current, isSet := os.LookupEnv(name); !isSet || current != *value {
			os.Setenv(name, *value)
		}
	}
	return own
}
