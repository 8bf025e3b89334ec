// Package textfile reads small text files as editors and shells save them: with a byte-order mark, in UTF-16, or with CRLF.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// maxSecret leaves space for a large JWT in UTF-16.
const maxSecret = 32 << 10

// Read returns a file of at most limit bytes as UTF-8 with LF line ends.
func Read(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s exceeds %d bytes; check that it is the right file", path, limit)
	}
	if content, err = Decode(content); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

// Secret returns the one line of a file, without surrounding white space. Errors never quote the content.
func Secret(path string) (string, error) {
	content, err := Read(path, maxSecret)
	if err != nil {
		return "", err
	}
	secret := strings.TrimSpace(string(content))
	switch {
	case secret == "":
		return "", fmt.Errorf("%s is empty; write the secret into it", path)
	case strings.ContainsFunc(secret, unicode.IsControl):
		return "", fmt.Errorf("%s has several lines or control characters; it must contain only the secret", path)
	}
	return secret, nil
}

// Decode converts text to UTF-8 with LF line ends. It never guesses an encoding.
func Decode(content []byte) (text []byte, err error) {
	switch {
	case bytes.HasPrefix(content, []byte{0xff, 0xfe}):
		content, err = fromUTF16(content, binary.LittleEndian)
	case bytes.HasPrefix(content, []byte{0xfe, 0xff}):
		content, err = fromUTF16(content, binary.BigEndian)
	}
	if err != nil {
		return nil, err
	}
	content = bytes.TrimPrefix(content, []byte("\ufeff"))
	number := 0
	for line := range bytes.Lines(content) {
		if number++; !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("line %d is not UTF-8; the encoding may be Latin-1 or UTF-16, so save the file as UTF-8", number)
		}
	}
	return bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n")), nil
}

func fromUTF16(content []byte, order binary.ByteOrder) ([]byte, error) {
	units := make([]uint16, len(content)/2)
	for i := range units {
		units[i] = order.Uint16(content[2*i:])
	}
	text := string(utf16.Decode(units))
	if len(content)%2 != 0 || strings.ContainsRune(text, utf8.RuneError) {
		return nil, errors.New("the UTF-16 text is damaged; save the file as UTF-8")
	}
	return []byte(text), nil
}
