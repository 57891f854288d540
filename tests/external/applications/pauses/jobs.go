// Jobs that keep their connections between calls, and return their process id.
package main

import (
	"context"
	"database/sql"
	"net/http"
	"os"
	"strings"

	_ "github.com/lib/pq"
	"github.com/stint/stint/sdk/go/job"
)

func main() {
	database, err := sql.Open("postgres", os.Getenv("STINT_PARAM_DATABASE"))
	if err != nil {
		panic(err)
	}
	url := os.Getenv("STINT_PARAM_URL")
	job.Serve(func(ctx context.Context, run job.Run) (any, error) {
		if run.Action == "with_pq" {
			_, err := database.ExecContext(ctx, "select 1")
			return os.Getpid(), err
		}
		response, err := http.Post(url, "text/plain", strings.NewReader("x"))
		if err != nil {
			return nil, err
		}
		return os.Getpid(), response.Body.Close()
	})
}
