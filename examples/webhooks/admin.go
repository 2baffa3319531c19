package main

import (
	"context"
	"errors"
	"html/template"
	"log"
	"net/http"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

// routes has no login, so keep its address private.
func (s *service) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /events/{customer}", s.accept)
	mux.HandleFunc("GET /{$}", s.showJobs)
	mux.HandleFunc("POST /jobs/{id}/cancel", changeJob(s.queue.Cancel))
	mux.HandleFunc("POST /jobs/{id}/retry", changeJob(s.queue.RetryNow))
	return http.NewCrossOriginProtection().Handler(mux)
}

var page = template.Must(template.New("").Parse(`<!doctype html><title>Webhooks</title>
{{range $state, $jobs := .}}<h2>{{$state}}</h2><form method="post"><ul>
{{range $jobs}}<li>{{.ID}} for {{.Message.OrderKey}}, attempt {{.Attempt}}{{if not .Due.IsZero}}, until {{.Due.Format "15:04:05 MST"}}{{end}}: {{.LastError}}
<button formaction="/jobs/{{.ID}}/cancel">cancel</button>
{{if eq $state.String "retrying" "dead"}}<button formaction="/jobs/{{.ID}}/retry">retry now</button>{{end}}
{{end}}</ul></form>{{else}}All jobs are done.{{end}}`))

// showJobs lists the first hundred jobs of each state.
func (s *service) showJobs(w http.ResponseWriter, r *http.Request) {
	jobs := map[workqueue.State][]workqueue.Info{}
	for _, state := range []workqueue.State{workqueue.Unread, workqueue.Running, workqueue.Retrying, workqueue.Dead} {
		for info, err := range s.queue.List(r.Context(), state) {
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			jobs[state] = append(jobs[state], info)
			if len(jobs[state]) == 100 {
				break
			}
		}
	}
	if err := page.Execute(w, jobs); err != nil {
		log.Print(err)
	}
}

func changeJob(change func(context.Context, workqueue.ID) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := workqueue.ParseID(r.PathValue("id"))
		if err == nil {
			err = change(r.Context(), id)
		}
		switch {
		case errors.Is(err, rocketstore.ErrNotFound):
			http.Error(w, err.Error(), http.StatusNotFound)
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			http.Redirect(w, r, "/", http.StatusSeeOther)
		}
	}
}
