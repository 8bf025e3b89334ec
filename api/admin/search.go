package admin

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	searchBatch = 1024 // objects that a search reads from the view at once
	nameColumn  = "name"
)

// search filters and sorts the list of a resource. It keeps no index, so writes and snapshots pay nothing for it.
type search[T any] struct {
	of      *resource[T]
	has     func(T, word) bool
	terms   map[string]func(object T, value string) bool
	columns map[string]func(T) sortValue // besides the name
}

// sortValue is an object's value in the sorted column.
type sortValue struct {
	Text string `json:"t,omitempty"`
	Time int64  `json:"n,omitempty"`
}

func byText(text string) sortValue         { return sortValue{Text: text} }
func byTime(at identity.Instant) sortValue { return sortValue{Time: int64(at)} }

// position is a place in a sorted list. It stays valid after its object has changed or been deleted.
type position struct {
	sortValue
	ID string `json:"i"`
}

type searchCursor struct {
	position
	Sort string `json:"s"`
}

// listOrder is the parameter sort.
type listOrder struct {
	column     string
	descending bool
}

func (o listOrder) compare(a, b position) int {
	if o.descending {
		a, b = b, a
	}
	if a.sortValue == b.sortValue {
		return strings.Compare(a.ID, b.ID)
	}
	return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.Text, b.Text))
}

func (o listOrder) cursor(c *api.Call, p position) string {
	if o.column == nameColumn {
		return p.ID
	}
	return base64.RawURLEncoding.EncodeToString(api.EncodeJSON(searchCursor{p, c.Query("sort")}))
}

// readCursor returns a position without an id for the first page.
func (o listOrder) readCursor(c *api.Call) (position, error) {
	after := c.QueryID("after")
	if o.column == nameColumn || after == "" {
		return position{ID: after}, nil
	}
	var cursor searchCursor
	text, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil || json.Unmarshal(text, &cursor) != nil || cursor.Sort != c.Query("sort") {
		return position{}, api.InvalidParameter("after", "is not a cursor of this sort order; start again at the first page")
	}
	return cursor.position, nil
}

func (s *search[T]) columnNames() string {
	return nameColumn + ", " + strings.Join(slices.Sorted(maps.Keys(s.columns)), ", ")
}

func (s *search[T]) params() []api.Param {
	terms := strings.Join(slices.Sorted(maps.Keys(s.terms)), ", ")
	return []api.Param{
		api.Paging[0],
		{Name: "after", Type: "string", Doc: "cursor from the Link header; in a list sorted by name, the last id of the previous page"},
		{Name: "q", Type: "string", Doc: "words and FIELD:VALUE terms that must all match; fields: " + terms},
		{Name: "sort", Type: "string", Doc: "one of " + s.columnNames() + "; a leading - reverses the order"},
	}
}

func (s *search[T]) list(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	var order listOrder
	order.column, order.descending = strings.CutPrefix(cmp.Or(c.Query("sort"), nameColumn), "-")
	if order.column != nameColumn && s.columns[order.column] == nil {
		return api.InvalidParameter("sort", "is %.40q; use one of %s, with a leading - to reverse the order", c.Query("sort"), s.columnNames())
	}
	after, err := order.readCursor(c)
	if err != nil {
		return err
	}
	matches, err := s.filter(c.Query("q"))
	if err != nil {
		return err
	}
	return api.AnswerList(c, s.first(c.View(), matches, order, after, limit+1), limit,
		func(h searchHit[T]) any { return s.of.show(c, h.object) },
		func(h searchHit[T]) string { return order.cursor(c, h.position) })
}

type searchHit[T any] struct {
	position
	object T
}

// first returns the first n matches after a position. It reads each object at most once, and holds at most 2n matches.
func (s *search[T]) first(v *fsm.View, matches func(T) bool, order listOrder, after position, n int) []searchHit[T] {
	hits := make([]searchHit[T], 0, 2*n)
	var last position // once it is set, nothing beyond it can be on the page
	trim := func() {
		slices.SortFunc(hits, func(a, b searchHit[T]) int { return order.compare(a.position, b.position) })
		if len(hits) >= n {
			hits, last = hits[:n], hits[n-1].position
		}
	}
	value, storedOrder, from := s.columns[order.column], order == listOrder{column: nameColumn}, ""
	if storedOrder {
		from = after.ID
	}
	for size := n; !storedOrder || len(hits) < n; size = searchBatch {
		batch := s.of.page(v, from, size)
		if len(batch) == 0 {
			break
		}
		from, _ = s.of.key(batch[len(batch)-1])
		if order.descending {
			slices.Reverse(batch) // otherwise every object could displace an earlier one
		}
		for _, object := range batch {
			var p position
			if p.ID, _ = s.of.key(object); value != nil {
				p.sortValue = value(object)
			}
			if after.ID != "" && order.compare(p, after) <= 0 || last.ID != "" && order.compare(p, last) > 0 || !matches(object) {
				continue
			}
			if hits = append(hits, searchHit[T]{p, object}); len(hits) == 2*n {
				trim()
			}
		}
	}
	trim()
	return hits
}
