package proofs

import (
	"slices"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// MaxWorkloadLifetime is the longest from now to exp of a workload's token. Kubernetes issues them for an hour.
const MaxWorkloadLifetime = 24 * time.Hour

// WorkloadRules say what the token must be by which a platform names one of its workloads: a service account of Kubernetes, a
// SPIFFE ID (JWT-SVID), a job of a build system. Such a token is sent many times while it lasts.
type WorkloadRules struct {
	Issuer    string   // what iss must be; "": a JWT-SVID, whose keys are those of its trust domain, may have none
	Subject   string   // what sub must be
	Audiences []string // of this server: every value of aud must be one, or others could use here what they were sent
}

var workloadUse = &use{
	what: "workload's token", maxBytes: MaxIDTokenBytes, types: []string{"JWT", "jwt", "JOSE"}, thumbprints: true,
	required: claimSubject | claimAudience | claimExpires,
	foreign:  []string{"nonce", "at_hash", "c_hash", "scope", "scp", "htm", "htu", "ath", "events", "anc"},
}

// WorkloadSubject reads whose token it claims to be WITHOUT VERIFYING IT, so that the keys can be looked up. Errors are
// *Error.
func WorkloadSubject(token []byte) (issuer, subject string, err error) {
	var t compact
	var c claims
	if err := c.parse(token, &t, workloadUse, nil); err != nil {
		return "", "", err
	}
	return c.issuer, c.subject, nil
}

// Verify checks the token against the platform's keys, and returns the place of the set that has its key. Errors are *Error.
func (r *WorkloadRules) Verify(token []byte, now identity.Instant, keys ...*Keys) (set int, err error) {
	var t compact
	var c claims
	if err := c.parse(token, &t, workloadUse, nil); err != nil {
		return 0, err
	}
	if _, set, err = t.verify(keys); err != nil {
		return 0, err
	}
	switch {
	case r.Issuer != "" && c.issuer != r.Issuer:
		return 0, refuse(ReasonIssuer, `"iss" must be %q`, r.Issuer)
	case c.subject != r.Subject:
		return 0, refuse(ReasonSubject, `"sub" must be %q`, r.Subject)
	}
	for _, audience := range c.audiences[:c.audience] {
		if !slices.Contains(r.Audiences, audience) {
			return 0, refuse(ReasonAudience, `"aud" may contain only values from %q`, r.Audiences)
		}
	}
	if err := c.inTime(now); err != nil {
		return 0, err
	}
	if instant(c.expires) > now.Add(MaxWorkloadLifetime+Skew) {
		return 0, refuse(ReasonLifetime, `"exp" may be at most %s ahead`, MaxWorkloadLifetime)
	}
	return set, nil
}
