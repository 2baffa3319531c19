package words

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
)

// The limits in bytes. Every valid name and id fits into maxValue.
const maxValue, maxText = 256, 1 << 10

// ShortValue shortens one value of a request.
func ShortValue(s string) string { return shorten(s, maxValue) }

// ShortText shortens a whole message.
func ShortText(s string) string { return shorten(s, maxText) }

// shorten leaves out the middle, because an error ends with its advice. The result does not retain a long s.
func shorten(s string, limit int) string {
	const gap = "…"
	if len(s) <= limit {
		return s
	}
	n := (limit - len(gap)) / 2
	return strings.ToValidUTF8(s[:n], "") + gap + strings.ToValidUTF8(s[len(s)-n:], "")
}

// ShortSprintf formats a message. It shortens each string among the arguments, and the result.
func ShortSprintf(format string, args ...any) string {
	for i, arg := range args {
		if s, ok := arg.(string); ok && len(s) > maxValue {
			args[i] = ShortValue(s)
		}
	}
	return ShortText(fmt.Sprintf(format, args...))
}

// ShortLogger returns a logger that shortens the strings and errors of each record, except the attribute "stack".
func ShortLogger(log *slog.Logger) *slog.Logger {
	if _, done := log.Handler().(handler); done {
		return log
	}
	return slog.New(handler{log.Handler()})
}

type handler struct{ slog.Handler }

func (h handler) WithAttrs(list []slog.Attr) slog.Handler { return handler{h.Handler.WithAttrs(list)} }

func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		switch a.Value.Any().(type) {
		case string, []string, error:
			if s := a.Value.String(); len(s) > maxText && a.Key != "stack" {
				a.Value = slog.StringValue(ShortText(s))
			}
		}
		short.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, short)
}
