package job

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"unicode/utf8"
)

// unfinished is in the result file while a handler runs.
const unfinished = "::stint-unfinished"

// markUnfinished makes the job fail if its process exits before the handler returns. Go cannot intercept os.Exit.
func markUnfinished(run Run) error {
	if run.shared != nil || run.variable("STINT_PROTOCOL") == "" {
		return nil
	}
	// Package os makes up to five more system calls, to find out that it cannot poll a file.
	flags := syscall.O_WRONLY | syscall.O_CREAT | syscall.O_TRUNC | syscall.O_CLOEXEC
	if file, err := syscall.Open(run.variable("STINT_RESULT"), flags, 0o600); err == nil {
		count, _ := syscall.Write(file, []byte(unfinished))
		if syscall.Close(file) == nil && count == len(unfinished) {
			return nil
		}
	}
	return writeResult(run, []byte(unfinished)) // This repeats an interrupted call, and describes any other failure.
}

// encodeResult returns the bytes that the worker gets for a handler's value.
func encodeResult(run Run, value any) ([]byte, error) {
	if data, isRaw := value.([]byte); isRaw {
		return data, nil
	}
	data, err := json.Marshal(value)
	if err == nil {
		err = findLoss(reflect.ValueOf(value))
	}
	if err != nil || run.shared == nil && run.variable("STINT_PROTOCOL") == "" {
		return data, err
	}
	return append([]byte("::stint-encoding {\"type\":\"any\"}\t"), data...), nil
}

// keepResult writes the result of a handler's value to the file. With mayReply, it instead returns a result that fits
// in the reply, which is then not nil even if it is empty.
func keepResult(run Run, value any, mayReply bool) (inline []byte, err error) {
	var data []byte
	if value == nil && run.shared != nil {
		return nil, nil
	} else if value == nil {
		// The handler may have written the file itself.
		if data, _ = os.ReadFile(run.variable("STINT_RESULT")); !bytes.HasPrefix(data, []byte(unfinished)) {
			return nil, nil
		}
		data = data[len(unfinished):]
	} else if data, err = encodeResult(run, value); err != nil {
		return nil, err
	}
	if mayReply && fitsReply(run, data) {
		return append([]byte{}, data...), nil
	}
	return nil, writeResult(run, data)
}

func fitsReply(run Run, data []byte) bool {
	bytesMax, err := strconv.Atoi(run.variable("STINT_INLINE_RESULT_BYTES"))
	return err == nil && len(data) <= bytesMax && bytes.IndexByte(data, '\n') < 0 && utf8.Valid(data)
}

// writeInstead writes a result that was meant for the reply, if there is one. It exits if that fails.
func writeInstead(run Run, inline []byte) {
	if inline == nil {
		return
	}
	if err := writeResult(run, inline); err != nil {
		err = resultLost(err)
		writeFailure(run, err)
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// resultLost returns the failure of a job whose work is done, so that a retry would repeat it.
func resultLost(cause error) error {
	return NoRetry(fmt.Errorf("the job ran, but its result cannot be kept: %w", cause))
}

func writeResult(run Run, data []byte) error {
	if run.shared != nil {
		return run.shared.keep(data)
	}
	return os.WriteFile(run.variable("STINT_RESULT"), data, 0o600)
}

func writeFailure(run Run, err error) {
	// A result holds 64 KiB of UTF-8, and a character has up to four bytes.
	reason := strings.ToValidUTF8(fmt.Sprintf("%.16000s", err), "?")
	if directive := directiveOf(err); directive != "" {
		reason = "::stint-" + directive + "\n" + reason
	} else if strings.HasPrefix(strings.TrimLeft(reason, "\ufeff"), "::stint-") {
		reason = " " + reason // The text of an error must not pass for a directive.
	}
	_ = writeResult(run, []byte(reason)) // The output has the reason too.
}
