package job

import (
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// leftoverPauseMax is the last of the doubling pauses in which goroutines can react to the end of their job's context.
const leftoverPauseMax = 16 * time.Millisecond

// ownPrefixes start the names of the functions in the program's own module.
var ownPrefixes = func() []string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == "" {
		return []string{"main."}
	}
	return []string{"main.", info.Main.Path + ".", info.Main.Path + "/"}
}()

// leftover returns the stack of a goroutine that would continue a job's work under the next job's lease, or "". It
// ignores the earlier goroutines, and those that involve only libraries, because every connection pool has some.
func leftover(earlier, current map[string]string) string {
	for id, stack := range current {
		if earlier[id] == "" && hasOwnCode(stack) {
			return stack
		}
	}
	return ""
}

// waitForLeftovers gives a job's goroutines a moment to end, and returns all goroutines that exist then.
func waitForLeftovers(earlier map[string]string) map[string]string {
	for pause := time.Millisecond; ; pause *= 2 {
		time.Sleep(pause)
		if current := goroutines(); pause >= leftoverPauseMax || leftover(earlier, current) == "" {
			return current
		}
	}
}

func hasOwnCode(stack string) bool {
	for _, prefix := range ownPrefixes {
		if strings.Contains(stack, "\n"+prefix) || strings.Contains(stack, "\ncreated by "+prefix) {
			return true
		}
	}
	return false
}

// stackBuffer keeps its size between jobs, because each attempt to fill it stops all goroutines.
var stackBuffer = struct {
	sync.Mutex
	bytes []byte
}{bytes: make([]byte, 16<<10)}

// goroutines returns the stack of each goroutine by its id.
func goroutines() map[string]string {
	stackBuffer.Lock()
	defer stackBuffer.Unlock()
	length := runtime.Stack(stackBuffer.bytes, true)
	for ; length == len(stackBuffer.bytes); length = runtime.Stack(stackBuffer.bytes, true) {
		stackBuffer.bytes = make([]byte, 4*length)
	}
	all := map[string]string{}
	for _, stack := range strings.Split(string(stackBuffer.bytes[:length]), "\n\n") {
		id, _, _ := strings.Cut(strings.TrimPrefix(stack, "goroutine "), " ")
		all[id] = stack
	}
	return all
}
