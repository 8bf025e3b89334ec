package login

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Beyond these limits, a list of values is harder to read than the JSON.
const (
	maxCallValues = 100
	maxValuePath  = 200
)

// callValue is one leaf of a call's JSON.
type callValue struct {
	Path   string // such as arguments.to[0]
	Text   string
	IsText bool // a string, without its quotes and escapes
}

var plainKey = regexp.MustCompile(`^[\w-]+$`)

// callValues lists every value of a JSON object, or none. It reads tokens, so repeated keys and long numbers survive.
func callValues(text string) []callValue {
	if !strings.HasPrefix(text, "{") || !json.Valid([]byte(text)) {
		return nil
	}
	r := valueReader{Decoder: json.NewDecoder(strings.NewReader(text))}
	r.UseNumber()
	if !r.read("") || r.values[0].Path == "" {
		return nil
	}
	return r.values
}

type valueReader struct {
	*json.Decoder
	values []callValue
}

func (r *valueReader) read(path string) bool {
	token, err := r.Token()
	if err != nil || len(path) > maxValuePath || len(r.values) == maxCallValues {
		return false
	}
	value := callValue{Path: strings.TrimPrefix(path, "."), Text: fmt.Sprint(token)}
	switch t := token.(type) {
	case nil:
		value.Text = "null"
	case string:
		value.IsText = true
	case json.Delim:
		if r.More() {
			return r.readMembers(path, t == '{')
		}
		end, _ := r.Token() // the text is valid
		value.Text += fmt.Sprint(end)
	}
	r.values = append(r.values, value)
	return true
}

func (r *valueReader) readMembers(path string, named bool) bool {
	for i := 0; r.More(); i++ {
		step := fmt.Sprintf("[%d]", i)
		if named {
			token, _ := r.Token() // the text is valid
			key := fmt.Sprint(token)
			if !plainKey.MatchString(key) { // it must not pass for another key or path
				key = strconv.QuoteToASCII(key)
			}
			step = "." + key
		}
		if !r.read(path + step) {
			return false
		}
	}
	_, err := r.Token()
	return err == nil
}
