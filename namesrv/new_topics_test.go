package namesrv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

func TestOnlyNewTopicsNeedAWholeRegistrationOnTheSameConnection(t *testing.T) {
	inWorld(t, nil, func(t *testing.T, w *world) {
		hasAll := func(p *peer, onlyNew bool) bool {
			req := brokerA().registration(t)
			req.Fields = append(req.Fields, remoting.Bool(route.FieldOnlyNew, onlyNew))
			return p.send(req).Fields.Get(route.FieldHasAll) == "true"
		}
		p := w.peer()
		require.False(t, hasAll(p, true))
		require.False(t, hasAll(p, true), "the first attempt has registered nothing")
		require.True(t, hasAll(p, false))
		require.True(t, hasAll(p, true))
		require.False(t, hasAll(w.peer(), true))
	})
}
