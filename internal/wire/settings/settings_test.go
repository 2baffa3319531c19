package settings_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/namesrv"
)

type options interface {
	SetProperties(text string) ([]string, error)
	Properties() (string, error)
}

func server(name string) (settings.Table, options) {
	if name == "broker" {
		return settings.Broker().Applying(new(broker.Options)), &broker.Options{Name: "b"}
	}
	return settings.NameServer().Applying(new(namesrv.Options)), &namesrv.Options{}
}

type env map[string]string

func (e env) get(name string) string { return e[name] }

type loaded struct {
	options      options
	printed, log string
	err          error
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "my settings.conf")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func load(t *testing.T, name string, e env, text string, pairs ...string) (l loaded) {
	t.Helper()
	table, o := server(name)
	var log bytes.Buffer
	from := settings.Sources{Getenv: e.get, Files: []string{writeFile(t, text)}, Pairs: pairs}
	if l.err = table.Load(from, o.SetProperties, slog.New(slog.NewTextHandler(&log, nil))); l.err == nil {
		l.printed, l.err = o.Properties()
	}
	l.options, l.log = o, log.String()
	return l
}

func TestAllDefaultsOfRocketMQStartWithOneLine(t *testing.T) {
	files, err := filepath.Glob("testdata/*.properties")
	require.NoError(t, err)
	require.Len(t, files, 6)
	for _, file := range files {
		name, _, _ := strings.Cut(filepath.Base(file), "-")
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		rewritten := string(content)
		for _, text := range []string{rewritten, strings.ReplaceAll(rewritten, "#", "")} { // -p also prints unset names
			l := load(t, name, nil, text)
			require.NoError(t, l.err, file)
			require.Regexp(t, `^\S+ level=INFO .* notDefault=""\n$`, l.log, file)
			require.Equal(t, l.printed, load(t, name, nil, l.printed).printed, file)
			if o, ok := l.options.(*broker.Options); ok {
				o.Store.FS, o.Store.SegmentSize, o.Store.IndexSlots, o.Store.IndexEntries = memfs.New(), 1<<16, 10, 40
				b, err := broker.New(t.Context(), o)
				require.NoError(t, err, file)
				require.NoError(t, b.Shutdown(t.Context()))
			}
		}
	}
	require.NoError(t, load(t, "broker", nil, "bindAddress=0.0.0.0\naclEnable=false").err) // without brokerIP1
}

func TestTheServersDoWhatTheTableSays(t *testing.T) {
	for _, name := range []string{"broker", "namesrv"} {
		table, o := server(name)
		names := map[settings.Kind][]string{}
		for setting, e := range table {
			names[e.Kind] = append(names[e.Kind], setting)
		}
		require.Len(t, names, 4)
		unapplied, err := o.SetProperties(strings.Join(append(names[settings.Applied], names[settings.Harmless]...), "\n"))
		require.NoError(t, err)
		require.Equal(t, names[settings.Harmless], unapplied)
		for _, alias := range names[settings.Alias] {
			require.Equal(t, settings.Applied, table[table[alias].Values[0]].Kind, alias)
		}
		for _, setting := range names[settings.Refused] {
			_, err := o.SetProperties(setting + "=7")
			require.ErrorIs(t, err, properties.ErrRefused)
			require.NotEmpty(t, table[setting].Advice)
			require.ErrorContains(t, err, table[setting].Advice)
		}
	}
}

func TestPromisesStopTheStartAndNameTheWay(t *testing.T) {
	for text, want := range map[string]string{
		"#\n\nauthenticationEnabled=TRUE\nauthorizationEnabled=true": `conf: line 3: .*aclEnable.*\nline 4: .*authorizationEnabled`,

		"enableDLegerCommitLog=true":        "storectl convert",
		"enableControllerMode=true":         "--peers",
		"inSyncReplicas=2":                  "--peers",
		"brokerRole=SLAVE":                  "storectl follow",
		"storeType=defaultRocksDB":          "storectl convert",
		"useTLS=true":                       "--tls-trust",
		"forceVerifyPropCRC=true":           "enabledAppendPropCRC",
		`socksProxyConfig={"password":"x"}`: `= "…"`,
	} {
		require.Regexp(t, want, load(t, "broker", nil, text).err)
	}
	require.NoError(t, load(t, "broker", nil, "inSyncReplicas=2\ninSyncReplicas=1").err)
	require.NoError(t, load(t, "broker", nil, "inSyncReplicas=2", "inSyncReplicas=1").err)
}

func TestOnlyUnknownNamesGetALineOfTheirOwn(t *testing.T) {
	l := load(t, "broker", nil, "serverWorkerThreads=8\nfilterServerNums=1\ninitAuthenticationUser=secret\nBrokerNam=a")
	require.NoError(t, l.err)
	require.Regexp(t, `^.*WARN.*count=3 notDefault=filterServerNums,init.*filter by tag.*\n.*name=BrokerNam nearest=brokerName\n$`, l.log)
	require.NotContains(t, l.log, "secret")
}

func TestTheEnvironmentCountsAsSettings(t *testing.T) {
	e := env{
		"NAMESRV_ADDR": "a:1;b:1", "ROCKETMQ_HOME": "/mq",
		"JAVA_OPT":     `-Xmx1g -Dfile.encoding=UTF-8 -Duser.home=/opt -Dtls.config.file="` + writeFile(t, "tls.server.certPath=c.pem") + `" -server`,
		"JAVA_OPT_EXT": `"-Dtls.server.mode=enforcing -server -Dcom.rocketmq.remoting.frameMaxLength=99"`,
	}
	for name, lines := range map[string][]string{
		"broker":  {"namesrvAddr=a:1;b:1", "aclFile=/mq/conf/plain_acl.yml", "storePathRootDir=/opt/store"},
		"namesrv": {"rocketmqHome=/mq"},
	} {
		l := load(t, name, e, fmt.Sprintf("aclEnable=%t\ntls.server.mode=", name == "broker"))
		require.NoError(t, l.err)
		require.NotContains(t, l.log, "file.encoding")
		for _, line := range append(lines, "tls.server.mode=enforcing", "tls.server.certPath=c.pem", "frameMaxLength=99") {
			require.Contains(t, strings.ReplaceAll(l.printed, `\\`, "/"), line+"\n")
		}
	}
	require.Contains(t, load(t, "broker", e, "namesrvAddr=c:1").printed, "namesrvAddr=c:1\n")
	require.Regexp(t, "^JAVA_OPT: .*tls.ciphers", load(t, "namesrv", env{"JAVA_OPT": "-Dtls.ciphers=X"}, "").err)
	require.Regexp(t, "WARN.*name=brokerName", load(t, "broker", env{"JAVA_OPT": "-DbrokerName=a"}, "").log)
}

func TestANearMissOfASettingForSafetyStopsTheStart(t *testing.T) {
	for meant, names := range map[string]string{
		"aclEnable":                   `aclEnabled ACLEnable acl.enable ACL_ENABLE enableAcl enableACL broker.aclEnable "aclEnable" -DaclEnable aclEnable＝true`,
		"aclFile":                     "aclfile aclFiles acl-file aclFilePath",
		"authenticationEnabled":       "authenticationEnable authentificationEnabled",
		"tls.server.mode":             "tlsServerMode tls.mode tls.sever.mode",
		"tls.server.need.client.auth": "tls.server.needClientAuth",
		"haSecretFile":                "haSecret haSecretsFile HASecretFile",
		"haAllowedAddresses":          "haAllowedAddress",
		"haEnable":                    "haEnabled enableHA",
		"flushDiskType":               "flushDiskTyp flushdisktype flushType diskFlushType",
		"brokerRole":                  "brokerRoles broker_role",
		"storePathRootDir":            "storePathRootDirs storeRootDir",
		"enableDLegerCommitLog":       "enableDLedgerCommitLog",
		"protects nothing":            "aclPath sslEnable tlsCert haAllowedIPs secretKey requireAuth",
	} {
		for name := range strings.FieldsSeq(names) {
			_, err := new(broker.Options).SetProperties("#\n" + name + "=hush")
			require.ErrorIs(t, err, properties.ErrRefused, name)
			require.Regexp(t, "line 2: .*no such setting.*"+meant, err)
			require.NotContains(t, err.Error(), "hush")
		}
	}
	require.ErrorContains(t, load(t, "broker", nil, "aclEnabled=true").err, "write aclEnable,")
	require.ErrorContains(t, load(t, "namesrv", nil, "", "tls.server.Mode=enforcing").err, "write tls.server.mode,")
	require.ErrorContains(t, load(t, "namesrv", nil, "aclEnable=true").err, "the name server has no access rules")
	for _, option := range []string{"-DaclEnable=true", "-Dacl.enabled=true", "-Dtls.server.mod=enforcing", "-Drocketmq.aclEnable=true"} {
		require.Regexp(t, "^JAVA_OPT: ", load(t, "broker", env{"JAVA_OPT": option}, "").err, option)
	}
	require.NoError(t, load(t, "broker", env{"JAVA_OPT": "-Djavax.net.ssl.trustStore=x -Djdk.tls.client.protocols=TLSv1.3"}, "").err)
}

func TestOnlyACloseNameIsProposed(t *testing.T) {
	l := load(t, "broker", nil, "abortFile=a\nstoreCheckpoint=c\nstorePathConsumeQueue=q\nstorePathIndex=i\nlockFile=l\nenableDebugMode=true\nauthor=me")
	require.NoError(t, l.err)
	require.Contains(t, l.log, "always inside the store")
	require.Contains(t, l.log, "name=lockFile\n")
	require.NotContains(t, l.log, "nearest")
}

func TestOtherNamesOfAProtectionCountToo(t *testing.T) {
	// RocketMQ's guide to TLS has the first option.
	e := env{"JAVA_OPT": "-Dorg.apache.rocketmq.remoting.ssl.mode=enforcing -Dtls.server.authClient=true -Dtls.config.file=\"" + writeFile(t, "") + `"`}
	for _, name := range []string{"broker", "namesrv"} {
		l := load(t, name, e, "")
		require.NoError(t, l.err)
		require.Contains(t, l.printed, "tls.server.mode=enforcing\n")
		require.Contains(t, l.printed, "tls.server.need.client.auth=require\n")
	}
	require.Contains(t, load(t, "broker", env{"JAVA_OPT": "-Drocketmq.acl.plain.file=a.yml"}, "").printed, "aclEnable=true\n")
	var o broker.Options
	_, err := o.SetProperties("org.apache.rocketmq.remoting.ssl.mode=enforcing")
	require.NoError(t, err)
	require.Equal(t, "enforcing", o.TLS.Mode)
}

func TestAPrintedFileOpensNothing(t *testing.T) {
	printed := load(t, "broker", nil, "").printed
	require.Contains(t, load(t, "broker", nil, printed).printed, "haEnable=false\n")
	require.ErrorContains(t, load(t, "broker", nil, printed, "bindAddress=0.0.0.0").err, "aclEnable=false")
}

func FuzzLoad(f *testing.F) {
	f.Add(`-Drocketmq.namesrv.addr="a:1 b:1" -D '`, "brokerNam=a")
	table := settings.Broker()
	f.Fuzz(func(t *testing.T, java, pair string) {
		java = strings.ReplaceAll(java, "tls.", "rocketmq.") // opens no files
		_, _ = new(broker.Options).SetProperties(pair)
		_ = table.Load(settings.Sources{Getenv: env{"JAVA_OPT": java}.get, Pairs: []string{pair}}, func(text string) ([]string, error) {
			_, err := properties.Parse(text)
			require.NoError(t, err)
			return nil, nil
		}, slog.New(slog.DiscardHandler))
	})
}
