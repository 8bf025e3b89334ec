package web

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/client"
)

const (
	// PageSize is the number of rows in a list.
	PageSize = 25
	// maxRows and maxFetches bound a list that a page filters and sorts itself. The API limits each response to 1 MiB.
	maxRows    = 10_000
	maxFetches = 16
)

// List reads the parameters q, sort and after, for a list that the API filters and sorts.
func (r *Request) List() client.List {
	query := r.URL.Query()
	return client.List{Limit: PageSize, After: query.Get("after"), Search: query.Get("q"), Sort: query.Get("sort")}
}

// Rows is one page of a list that was filtered and sorted here.
type Rows[T any] struct {
	client.Page[T]
	Partial bool // the list was too long to read completely; see the component "partial"
}

// Columns gives the text of each column by name. The filter searches these texts, and sort compares them.
type Columns[T any] map[string]func(T) string

// Fetch reads a list from the API, and arranges it.
func Fetch[T any](r *Request, get func(context.Context, client.List) (*client.Page[T], error), columns Columns[T]) (Rows[T], error) {
	all, partial, err := ReadAll(r.Context(), get)
	if err != nil {
		return Rows[T]{}, err
	}
	rows := Arrange(r, all, columns)
	rows.Partial = partial
	return rows, nil
}

// ReadAll reads a list from the API. The result is partial if the list is too long.
func ReadAll[T any](ctx context.Context, get func(context.Context, client.List) (*client.Page[T], error)) (all []T, partial bool, err error) {
	list := client.List{Limit: 1000}
	for range maxFetches {
		page, err := get(ctx, list)
		if err != nil {
			return nil, false, err
		}
		if all, list.After = append(all, page.Items...), page.Next; page.Next == "" || len(all) >= maxRows {
			break
		}
	}
	return all, list.After != "", nil
}

// Arrange filters, sorts and pages items by the parameters q, sort and after.
func Arrange[T any](r *Request, items []T, columns Columns[T]) (rows Rows[T]) {
	list := r.List()
	items = slices.Clone(items)
	for word := range strings.FieldsSeq(strings.ToLower(list.Search)) {
		items = slices.DeleteFunc(items, func(item T) bool { return !columns.contain(item, word) })
	}
	name, descending := strings.CutPrefix(list.Sort, "-")
	if text, ok := columns[name]; ok {
		slices.SortStableFunc(items, func(a, b T) int { return compareTexts(text(a), text(b)) })
		if descending {
			slices.Reverse(items)
		}
	}
	first, _ := strconv.Atoi(list.After) // anything else is the first page
	first = min(max(first, 0), len(items))
	if rows.Items = items[first:]; len(rows.Items) > PageSize {
		rows.Items, rows.Next = rows.Items[:PageSize], strconv.Itoa(first+PageSize)
	}
	return rows
}

func (c Columns[T]) contain(item T, word string) bool {
	for _, text := range c {
		if strings.Contains(strings.ToLower(text(item)), word) {
			return true
		}
	}
	return false
}

// compareTexts orders whole numbers by their value, before all other texts.
func compareTexts(a, b string) int {
	digits := func(text string) uint {
		if strings.Trim(text, "0123456789") != "" {
			return ^uint(0)
		}
		return uint(len(text))
	}
	return cmp.Or(cmp.Compare(digits(a), digits(b)), cmp.Compare(strings.ToLower(a), strings.ToLower(b)))
}

// Sorter is a link that sorts a list, for the component "sort".
type Sorter struct {
	Label, Link string
	Order       string // ascending or descending, if the list is sorted by this column
}

// Sorters takes pairs of a label and a column. The link of the current column reverses the order.
func (v *View) Sorters(pairs ...string) (all []Sorter) {
	for pair := range slices.Chunk(pairs, 2) {
		s := Sorter{Label: pair[0], Link: v.With("sort", pair[1])}
		switch v.Query("sort") {
		case pair[1]:
			s.Order, s.Link = "ascending", v.With("sort", "-"+pair[1])
		case "-" + pair[1]:
			s.Order = "descending"
		}
		all = append(all, s)
	}
	return all
}

// Kept returns the parameters that a new filter keeps.
func (v *View) Kept() map[string][]string {
	query := v.r.URL.Query()
	query.Del("q")
	query.Del("after")
	return query
}
