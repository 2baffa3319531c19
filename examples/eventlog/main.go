// Eventlog serves a log over HTTP: POST /TOPIC appends an event, GET /TOPIC?from=N streams the events from N on.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

func main() {
	dir, addr := flag.String("dir", "events", "store directory"), flag.String("addr", "127.0.0.1:8080", "where to listen")
	flag.Parse()
	store, err := rocketstore.Open(*dir, nil)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(*addr, routes(store))) // answered events survive a kill and a power cut
}

func routes(store *rocketstore.Store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{topic}", func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else if put, err := store.Put(r.Context(), &message.Message{Topic: r.PathValue("topic"), Body: body}); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		} else {
			fmt.Fprintln(w, put.QueueOffset)
		}
	})
	mux.HandleFunc("GET /{topic}", func(w http.ResponseWriter, r *http.Request) {
		from, err := strconv.ParseInt(cmp.Or(r.FormValue("from"), "0"), 10, 64)
		if err != nil {
			http.Error(w, "from must be a number", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		w.(http.Flusher).Flush()
		for event, err := range store.Tail(r.Context(), r.PathValue("topic"), 0, from) {
			if err != nil {
				fmt.Fprintln(w, "error:", err) // Tail goes on after a gap, and ends by itself otherwise
			} else {
				fmt.Fprintf(w, "%d %q\n", event.QueueOffset, event.Body)
			}
			w.(http.Flusher).Flush()
		}
	})
	return mux
}
