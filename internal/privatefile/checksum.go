package privatefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

// A checksum opens its file and covers all bytes after it. It sits where the first release ignores it, so a node can go back
// to that release. A file that the release rewrites loses its checksum and stays valid.
const (
	jsonLabel, jsonEnd = `{"crc32c":"`, `",`
	pemLabel, pemEnd   = "crc32c ", "\n" // RFC 7468 §2 allows text before a block
)

// ErrChecksum reports a file that has changed since it was written.
var ErrChecksum = errors.New("its checksum does not match")

// SumJSON adds a checksum as the first field of a JSON object, which must have a field already.
func SumJSON(object []byte) []byte { return withSum(jsonLabel, jsonEnd, object[1:]) }

// SumPEM adds a line with a checksum before a PEM block.
func SumPEM(block []byte) []byte { return withSum(pemLabel, pemEnd, block) }

func withSum(label, end string, rest []byte) []byte {
	return fmt.Appendf(nil, "%s%08x%s%s", label, crc32.Checksum(rest, crc32.MakeTable(crc32.Castagnoli)), end, rest)
}

// Verify checks the result of SumJSON or SumPEM. Content without a checksum passes.
func Verify(content []byte) error {
	label, end := jsonLabel, jsonEnd
	if bytes.HasPrefix(content, []byte(pemLabel)) {
		label, end = pemLabel, pemEnd
	}
	rest := content[min(len(content), len(label)+2*crc32.Size+len(end)):]
	if bytes.HasPrefix(content, []byte(label)) && !bytes.Equal(content, withSum(label, end, rest)) {
		return ErrChecksum
	}
	return nil
}

// DecodeJSON verifies a JSON file and decodes it.
func DecodeJSON(content []byte, into any) error {
	if err := Verify(content); err != nil {
		return err
	}
	return json.Unmarshal(content, into)
}
