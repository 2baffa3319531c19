package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
)

// traceStore prints a message's history from a store directory.
func (a *app) traceStore(cmd *cobra.Command, r *reading, dir, id, topic string) error {
	return a.readAll(r, dir, func(d *inspect.Dir) error {
		a.remarkOnArchives(d, &queueChoice{}, "the trace leaves out the messages that are only in %s; why and get find them")
		defer a.seen(d, time.Now())
		events, err := d.Trace(cmd.Context(), id, inspect.TraceOptions{Topic: topic, MaxScan: defaultScan}, a.finding)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			a.missing(fmt.Errorf("message %s was not found in the store", id))
			return nil
		}
		t := a.table(column{"TIME", 24}, column{"EVENT", 20}, column{"WHAT", 0})
		for _, e := range events {
			if err := t.row(e, clock(e.Time), e.What, fmt.Sprintf("%s (%s, offset %d)", e.Text, e.File, e.Offset)); err != nil {
				return err
			}
		}
		return nil
	})
}
