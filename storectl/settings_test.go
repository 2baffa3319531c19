package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestNameServersComeFromTheEnvironment(t *testing.T) {
	mq, err := rocketstoretest.Open(t.Context(), &rocketstoretest.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, mq.Close(t.Context())) }()
	t.Setenv("NAMESRV_ADDR", mq.NameServerAddr())
	var out bytes.Buffer
	log := &guarded{}
	require.Equal(t, cli.StatusFine, run(t.Context(), []string{"broker", "--print"}, &out, log))
	require.Contains(t, out.String(), "namesrvAddr="+mq.NameServerAddr())
	require.Equal(t, cli.StatusFine, run(t.Context(), []string{"send", "-t", "Orders", "hello"}, &out, log), log.String())
}
