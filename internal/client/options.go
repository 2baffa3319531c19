package client

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/wire/ownaddr"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// ErrOptions is matched by all errors about invalid options.
var ErrOptions = errors.New("client options")

// DefaultInstance is a placeholder. The client replaces it with a name made of the process id and the time.
const DefaultInstance = "DEFAULT"

func withDefaults(o *network.ClientOptions) (network.ClientOptions, error) {
	d := *cmp.Or(o, &network.ClientOptions{})
	var errs []error
	if len(d.NameServers) == 0 && d.AddressServer == "" {
		errs = append(errs, ErrNoNameServer)
	}
	for _, addr := range d.NameServers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			errs = append(errs, fmt.Errorf("NameServers: %w", err))
		}
	}
	errs = append(errs,
		remedy.Default("RouteEvery", &d.RouteEvery, 30*time.Second),
		remedy.Default("HeartbeatEvery", &d.HeartbeatEvery, 30*time.Second),
		remedy.Default("CallTimeout", &d.CallTimeout, 3*time.Second),
		remedy.Default("MaxBody", &d.MaxBody, 64<<20),
	)
	d.NameServers = slices.Clone(d.NameServers)
	d.Logger = cmp.Or(d.Logger, slog.New(slog.DiscardHandler))
	if !d.IP.IsValid() {
		d.IP = ownaddr.Preferred() // only for ids; nothing binds to it
	}
	if d.InstanceName = cmp.Or(d.InstanceName, DefaultInstance); d.InstanceName == DefaultInstance && !d.KeepInstanceName {
		d.InstanceName = strconv.Itoa(os.Getpid()) + "#" + strconv.FormatInt(time.Now().UnixNano(), 10)
	}
	if err := errors.Join(errs...); err != nil {
		return d, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return d, nil
}

// idOf returns ip@instance[@unit].
func idOf(o *network.ClientOptions) string {
	id := o.IP.String() + "@" + o.InstanceName
	if o.Unit != "" {
		id += "@" + o.Unit
	}
	return id
}

// CheckGroup validates the name of a producer or consumer group. placeholder is the Java client's name for an unnamed group.
// The limit for new groups is left to the broker, because RocketMQ 4 allows longer names.
func CheckGroup(group, placeholder string) error {
	const maxGroup = 255
	switch {
	case group == "":
		return errors.New("no group: Group is required")
	case len(group) > maxGroup:
		return fmt.Errorf("the group has %d characters, at most %d are allowed", len(group), maxGroup)
	case !message.ValidTopic(group):
		return fmt.Errorf("the group %.300q may contain only letters, digits, %%, |, - and _; message.EscapeName makes any name valid", group)
	case strings.EqualFold(group, placeholder):
		return fmt.Errorf("the group %s is reserved; choose another name", group)
	}
	return nil
}
