package fsm

import (
	"github.com/hashicorp/go-memdb"

	"github.com/deputy-id/deputy/identity"
)

// transientTables lists the small tables whose rows expire and stay out of backups, in the order of their sections.
// A line here gives a table its schema, its snapshot section, its part in the digest, and its purge.
func transientTables() []transientTable {
	return []transientTable{
		transient(tableGateways, sectionGateways, func(g *Gateway) string { return g.Instance }, (*Gateway).purgeAt),
		signInTable(),
		transient(tableStops, sectionStops, (*StopRecord).key, (*StopRecord).purgeAt),
		transient(tableFences, sectionFences, (*fenceResult).key, (*fenceResult).purgeAt),
		chainTable(),
		transient(tableLogins, sectionLogins, func(l *Login) string { return l.ID }, (*Login).purgeAt),
	}
}

type transientTable struct {
	schema  *memdb.TableSchema
	section section
	write   func(*frameWriter, *memdb.Txn)
	load    func(*loader, *frameReader) error
	purge   func(s *state, budget *int)
}

// transient declares a table of T. purgeAt returns zero for a row that stays.
func transient[T any](name string, number section, id func(*T) string, purgeAt func(*T) identity.Instant) transientTable {
	return transientTable{
		schema: table(name, index(indexID, id)), section: number,
		write: func(w *frameWriter, rows *memdb.Txn) { writeTable[T](w, number, rows, name) },
		load: func(l *loader, r *frameReader) error {
			return each(r, func(row *T) error { return l.row(name, row, id(row), []byte(id(row))) })
		},
		purge: func(s *state, budget *int) {
			for _, row := range list[T](s.rows(), name, "", maxRows) {
				if at := purgeAt(row); *budget > 0 && !at.IsZero() && at <= s.time {
					s.remove(name, row)
					*budget--
				}
			}
		},
	}
}
