package proofs

import (
	"errors"

	"github.com/deputy-id/deputy/internal/strictjson"
)

// Bounds of the JSON in a token or a key set, whose bytes are bounded before. The widest tokens about are those
// with two hundred groups in a list and some forty claims.
const (
	maxDepth          = 8    // objects and arrays inside each other, the outermost included
	maxMembers        = 64   // of one object
	maxElements       = 1024 // of one array
	maxNumber         = 32   // characters of a number
	maxExponentDigits = 2    // some readers take larger numbers as infinite
)

// scanner reads the JSON of a token or a key set. Strings without escapes share the memory of the text.
type scanner struct{ *strictjson.Reader }

func scan(text string) scanner {
	return scanner{strictjson.OpenString(text, strictjson.Limits{
		Depth: maxDepth, Members: maxMembers, Elements: maxElements, Number: maxNumber, Exponent: maxExponentDigits,
	})}
}

func (s scanner) fail(format string, args ...any) { s.Abort(malformed(format, args...)) }

func (s scanner) refuse(reason Reason, format string, args ...any) {
	s.Abort(refuse(reason, format, args...))
}

// end releases the scanner and returns its first error as an *Error, which never quotes the text.
func (s scanner) end() error {
	err := s.Close()
	if e, ok := errors.AsType[*strictjson.Error](err); ok {
		return malformed("%v", e)
	}
	return err
}

// stringOf reads the value of the named member, which must be a string.
func (s scanner) stringOf(name string) string {
	if s.Peek() != '"' {
		s.fail("%q must be a string", name)
	}
	return s.Text()
}
