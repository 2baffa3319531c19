package offsite

import (
	"context"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/service"
)

// Service uploads while its store leads, and keeps retention from what the bucket lacks.
type Service struct {
	service.Passive
	Uploader
}

// New connects a store with a plug.
func New(p Plug, s Store, logger *slog.Logger) *Service {
	return &Service{Uploader: p.plug().attach(s, logger)}
}

// Lead implements service.Service.
func (s *Service) Lead(ctx context.Context) { s.Uploader.Lead(ctx) }

// Keeps holds a segment back, unless puts would then fail for lack of room.
func (s *Service) Keeps(d service.Deletion) error {
	if d.Before <= s.Needs() || d.Tight || d.OverMaxDisk {
		return nil
	}
	return service.Wait("the backup")
}
