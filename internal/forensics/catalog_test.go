package forensics_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
)

func TestACatalogWorksWithOnlyATable(t *testing.T) {
	c := &removal.Catalog{Table: catalog.NewTable()}
	require.Empty(t, c.DescribeRemoval(&commitlog.Record{Topic: []byte("T")}))
}
