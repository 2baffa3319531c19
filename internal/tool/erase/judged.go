package erase

// judge is matches for the first look at a message. It also counts the messages that an earlier run has erased, and those for
// which the condition has no answer.
func (p *Plan) judge(f *file, in *piece, m *record) (stored, atHome bool) {
	if isErased(m) {
		p.ErasedBefore++
	}
	if p.opts.Unjudged == nil || isErased(m) {
		return p.matches(f, in, m)
	}
	if p.opts.See != nil {
		p.opts.See(m)
	}
	before := p.opts.Unjudged()
	if stored, atHome = p.matches(f, in, m); !stored && !atHome && len(m.Body) > 0 && p.opts.Unjudged() > before {
		p.Skipped++
	}
	return stored, atHome
}
