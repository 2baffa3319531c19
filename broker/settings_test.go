package broker_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/message"
)

// withSettings returns o with the settings of a list that is separated by spaces.
func withSettings(t *testing.T, o broker.Options, list string) broker.Options {
	t.Helper()
	_, err := o.SetProperties(strings.ReplaceAll(list, " ", "\n"))
	require.NoError(t, err)
	return o
}

func TestTheTableHasEverySupportedSetting(t *testing.T) {
	table := settings.Broker().Applying(new(broker.Options))
	for _, name := range broker.SettingNames() {
		require.Contains(t, table, name)
	}
}

func TestAnUpdateRefusesWhatTheBrokerWouldNotDo(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		for text, want := range map[string]string{
			"authenticationEnabled=true": "aclEnable", "filterSupportRetry=true": "gets its retries", "serverWorkerThreads=1": "no effect",
		} {
			require.Contains(t, p.admin(remoting.SystemError, remoting.UpdateBrokerConfig, text).Remark, want)
		}
		p.admin(remoting.Success, remoting.UpdateBrokerConfig, "authenticationEnabled=false\nserverWorkerThreads=8")
	})
}

func TestOldSpellingsYield(t *testing.T) {
	o := small("4.9")
	o.Store.QueueSegmentSize = 0
	first := withSettings(t, o, "mapedFileSizeConsumeQueue=4000")
	b, err := broker.New(t.Context(), &first)
	require.NoError(t, err)
	require.EqualValues(t, 4000, b.Store().Layout().QueueSegmentSize)
	_, err = b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))
	for _, list := range []string{
		"mapedFileSizeConsumeQueue=300000", "mapedFileSizeCommitLog=65536",
		"mappedFileSizeConsumeQueue=4000 mapedFileSizeConsumeQueue=20", "mapedFileSizeConsumeQueue=20 mappedFileSizeConsumeQueue=4000",
	} {
		require.Contains(t, openingLog(t, withSettings(t, o, list)), "old spelling ignored", list)
	}
	for _, name := range []string{"mappedFileSizeConsumeQueue", "mappedFileSizeCommitLog", "maxHashSlotNum", "maxIndexNum"} {
		wrong := withSettings(t, o, name+"=80000")
		_, err := broker.New(t.Context(), &wrong)
		require.ErrorContains(t, err, "remove the setting "+name)
	}
	require.Equal(t, time.Second, withSettings(t, o, "transactionTimeOut=1000 checkTransactionMessageAtleastInterval=5").Store.Checks.MinAge)
}

func TestDiskSettingsWorkInAnyOrderAndDeleteNothingUnasked(t *testing.T) {
	const defaults = " diskSpaceCleanForciblyRatio=85 diskSpaceWarningLevelRatio=90"
	for list, want := range map[string][]float64{
		"diskSpaceWarningLevelRatio=0.98":                             {0, 0, .98},
		"cleanFileForciblyEnable=false":                               {0, 0, 0},
		"cleanFileForciblyEnable=true":                                {0, 0, 0},
		"diskMaxUsedSpaceRatio=75":                                    {.75, 0, .9},
		"diskMaxUsedSpaceRatio=95":                                    {.95, 0, .95},
		"diskMaxUsedSpaceRatio=75 diskSpaceWarningLevelRatio=70":      {.7, 0, .7},
		"diskMaxUsedSpaceRatio=75 cleanFileForciblyEnable=true":       {.75, .85, .9},
		"diskMaxUsedSpaceRatio=88" + defaults:                         {.85, .85, .9},
		"cleanFileForciblyEnable=false fileReservedTime=1" + defaults: {0, 0, .9},
		"diskMaxUsedSpaceRatio=70 diskSpaceCleanForciblyRatio=95":     {.7, .95, .95},
	} {
		inWorld(t, withSettings(t, small("4.9"), list), func(t *testing.T, w *world) {
			require.InDeltaSlice(t, want, w.broker.DiskRatios(), 1e-9, list)
		})
	}
}

func TestNoRatioOfTheStoreImpliesOneThatDeletes(t *testing.T) {
	for given, want := range map[[3]float64][]float64{{.75, 0, 0}: {.75, 0, .9}, {0, .8, 0}: {0, .8, .9}, {0, 0, .95}: {0, 0, .95}} {
		o := small("4.9")
		o.Store.Retention.DiskRatio, o.Store.Retention.ForceRatio, o.Store.Retention.RefuseRatio = given[0], given[1], given[2]
		inWorld(t, o, func(t *testing.T, w *world) { require.InDeltaSlice(t, want, w.broker.DiskRatios(), 1e-9, given) })
	}
}

func TestRolesThatSuggestReplicationGetAWarning(t *testing.T) {
	for _, list := range []string{"brokerRole=SYNC_MASTER", "brokerId=1"} {
		require.Regexp(t, "WARN.*--peers", openingLog(t, withSettings(t, small("4.9"), list)))
	}
}

func TestADiskRatioWithoutAnAgeGetsAWarning(t *testing.T) {
	const warning = "deletes messages of any age"
	require.Contains(t, openingLog(t, withSettings(t, small("4.9"), "diskMaxUsedSpaceRatio=88")), warning)
	for _, list := range []string{"", "diskMaxUsedSpaceRatio=88 fileReservedTime=72", "diskMaxUsedSpaceRatio=88 cleanFileForciblyEnable=false"} {
		require.NotContains(t, openingLog(t, withSettings(t, small("4.9"), list)), warning, list)
	}
}

func TestAnAddressThatDoesNotLeadToTheBrokerGetsAWarning(t *testing.T) {
	for _, c := range []struct{ bound, advertised, more, want string }{
		{"127.0.0.1", "127.0.0.1", "namesrvAddr=localhost:1;127.0.0.1:1", "^$"},
		{"::", "192.0.2.1", "namesrvAddr=names:1", "^$"},
		{"192.0.2.2", "203.0.113.77", "", "^$"}, // a port mapping
		{"127.0.0.1", "192.0.2.1", "", "--bind.*brokerIP1=192.0.2.1"},
		{"192.0.2.2", "127.0.0.1", "", "--bind"},
		{"127.0.0.1", "127.0.0.1", "haEnable=true brokerIP2=192.0.2.1", "--bind.*brokerIP2"},
		{"127.0.0.1", "127.0.0.1", "namesrvAddr=names:1", "only clients on this machine"},
	} {
		var log bytes.Buffer
		o := withSettings(t, broker.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, c.more)
		o.WarnUnreachable(c.bound, c.advertised)
		require.Regexp(t, c.want, log.String(), c)
	}
	var log bytes.Buffer
	o := withSettings(t, small("4.9"), "listenPort=0 brokerIP1=127.0.0.2")
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	b, err := broker.Start(t.Context(), &o)
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))
	require.Contains(t, log.String(), "does not listen on the address")
}
