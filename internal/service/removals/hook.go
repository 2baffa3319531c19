package removals

// FloorOf is [Service.Floor] by name.
func (k *Service) FloorOf(topic string, id int32) int64 {
	return k.Floor(k.store.Reader().Queue(topic, id))
}

// Origin returns the queue offset at which a queue began after its topic was last deleted. It returns 0 without a deletion, or
// if retention may have taken later messages.
func (k *Service) Origin(topic string, id int32) (int64, error) {
	q, at := k.store.Reader().Queue(topic, id), k.DeletedAt(topic)
	if q == nil || at == 0 {
		return 0, nil
	}
	if start, _ := k.store.Reader().Bounds(); at < start && !k.IsDeleted(q) {
		return 0, nil
	}
	return k.store.Reader().MinFor(q, at)
}

// HidesAt reports whether the log has a removed record at a physical offset.
func (k *Service) HidesAt(physical int64) bool {
	r, v, err := k.store.Reader().Find(physical)
	defer v.Release()
	return err == nil && k.Hides(&r)
}
