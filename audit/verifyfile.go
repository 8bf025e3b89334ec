package audit

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// verifyFile checks the chain and the signatures of one segment. It cannot detect records missing before or after it.
func verifyFile(ctx context.Context, path string, o VerifyOptions) (*Report, error) {
	name := filepath.Base(path)
	plain, finished := strings.CutSuffix(name, compressedSuffix)
	first, ok := parseSegmentName(plain)
	if !ok {
		return nil, fmt.Errorf("%s is not named like an audit segment; pass the audit folder, or a segment under its original name", path)
	}
	v := &verifier{folder: os.DirFS(filepath.Dir(path)), options: o, reader: bufio.NewReaderSize(nil, 2*MaxLine)}
	v.addWitnesses(o.Checkpoints)
	if err := v.segment(ctx, name, first, !finished); err != nil {
		return nil, fmt.Errorf("verifying %s: %w", path, err)
	}
	return &v.report, nil
}
