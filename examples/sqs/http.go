package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

type object = map[string]any

// refusal is an error of the client.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

// routes has no login, so keep its address private.
func (s *service) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /queues/{name}", inJSON(s.create))
	mux.HandleFunc("POST /queues/{name}/messages", s.onQueue(s.send))
	mux.HandleFunc("POST /queues/{name}/receive", s.onQueue(s.receive))
	mux.HandleFunc("PUT /queues/{name}/receipts/{receipt}", s.onQueue(s.changeVisibility))
	mux.HandleFunc("DELETE /queues/{name}/receipts/{receipt}", s.onQueue(s.remove))
	return http.NewCrossOriginProtection().Handler(mux)
}

// onQueue gives a handler the queue that the path names.
func (s *service) onQueue(handle func(*request, *queue) (any, error)) http.HandlerFunc {
	return inJSON(func(r *request) (any, error) {
		s.mutex.RLock()
		q := s.queues[r.PathValue("name")]
		s.mutex.RUnlock()
		if q == nil {
			return nil, refusal{http.StatusNotFound, fmt.Sprintf("there is no queue %q", r.PathValue("name"))}
		}
		return handle(r, q)
	})
}

// inJSON writes a handler's answer, or its error.
func inJSON(handle func(*request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		query, err := url.ParseQuery(raw.URL.RawQuery)
		r := &request{Request: raw, query: query, known: map[string]bool{}}
		r.need(err == nil, "the query is malformed: %v", err)
		answer, err := handle(r)
		status := http.StatusOK
		if err != nil {
			status, answer = http.StatusServiceUnavailable, object{"error": err.Error()}
		}
		if refused, ok := errors.AsType[refusal](err); ok {
			status = refused.status
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			log.Print(err)
		}
	}
}

// request reads parameters, and collects what is wrong with them.
type request struct {
	*http.Request
	query    url.Values
	known    map[string]bool
	problems []string
}

func (r *request) need(ok bool, format string, values ...any) {
	if !ok {
		r.problems = append(r.problems, fmt.Sprintf(format, values...))
	}
}

// check reports all problems. A parameter that the handler has not read is one.
func (r *request) check() error {
	for name := range r.query {
		r.need(r.known[name], "the parameter %q is unknown", name)
	}
	if r.problems != nil {
		return refusal{http.StatusBadRequest, strings.Join(r.problems, "; ")}
	}
	return nil
}

func (r *request) text(name string) string {
	r.known[name] = true
	return r.query.Get(name)
}

func (r *request) flag(name string) bool {
	text := r.text(name)
	r.need(text == "" || text == "true" || text == "false", "%s must be true or false", name)
	return text == "true"
}

func (r *request) number(name string, usual, least, most int) int {
	if r.text(name) == "" {
		return usual
	}
	n, err := strconv.Atoi(r.text(name))
	r.need(err == nil && n >= least && n <= most, "%s must be a number from %d to %d", name, least, most)
	return n
}

func (r *request) duration(name string, usual, least, most time.Duration) time.Duration {
	if r.text(name) == "" {
		return usual
	}
	d, err := time.ParseDuration(r.text(name))
	r.need(err == nil && d >= least && d <= most, "%s must be a duration from %v to %v, such as 10s", name, least, most)
	return d
}
