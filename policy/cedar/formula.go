package cedar

// formula is a condition that may rest on unknowns. The zero formula is an unknown, and each of them is another.
type formula struct {
	op          operator
	holds       bool // of a constant
	left, right *formula
}

type operator uint8

const (
	opUnknown operator = iota
	opConstant
	opNot
	opAnd
	opOr
)

func constant(holds bool) *formula { return &formula{op: opConstant, holds: holds} }

// is reports whether the formula is known to have a value.
func (f *formula) is(holds bool) bool { return f.op == opConstant && f.holds == holds }

func (f *formula) not() *formula {
	if f.op == opConstant {
		return constant(!f.holds)
	}
	return &formula{op: opNot, left: f}
}

func (f *formula) and(g *formula) *formula {
	switch {
	case f.is(false), g.is(true):
		return f
	case f.is(true), g.is(false):
		return g
	}
	return &formula{op: opAnd, left: f, right: g}
}

func (f *formula) or(g *formula) *formula {
	switch {
	case f.is(true), g.is(false):
		return f
	case f.is(false), g.is(true):
		return g
	}
	return &formula{op: opOr, left: f, right: g}
}

// value evaluates the formula where the unknowns in given are as they say there. Where it is open, next is one of the others
// that it rests on.
func (f *formula) value(given map[*formula]bool, budget *int) (value certainty, next *formula) {
	if *budget--; *budget < 0 {
		return open, f
	}
	switch f.op {
	case opConstant:
		return surely(f.holds).sure, nil
	case opNot:
		value, next := f.left.value(given, budget)
		return opposite[value], next
	case opAnd, opOr:
		settles := never
		if f.op == opOr {
			settles = always
		}
		left, next := f.left.value(given, budget)
		if left == settles {
			return left, nil
		}
		right, other := f.right.value(given, budget)
		if right == settles || left != open {
			return right, other
		}
		return open, next
	}
	holds, ok := given[f]
	if !ok {
		return open, f
	}
	return surely(holds).sure, nil
}

var opposite = [...]certainty{open: open, always: never, never: always}

// possible reports whether the formula holds for some values of its unknowns, or whether that can't be told within the budget.
func possible(f *formula, given map[*formula]bool, budget *int) bool {
	value, next := f.value(given, budget)
	if value != open || *budget < 0 {
		return value != never
	}
	defer delete(given, next)
	for _, holds := range []bool{true, false} {
		given[next] = holds
		if possible(f, given, budget) {
			return true
		}
	}
	return false
}
