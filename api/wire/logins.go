package wire

// The command line gets its own sign-in through a login, which a signed-in user confirms in a browser.
const (
	LoginClientID = "deputy-cli"
	GrantDevice   = "urn:ietf:params:oauth:grant-type:device_code"

	// Paths below the issuer.
	DeviceAuthorizationPath = "/oauth2/device_authorization"
	DevicePage              = "/console/device"
	LoginPage               = "/console/cli"
)

// DeviceAuthorizationRequest is the form of POST /oauth2/device_authorization (RFC 8628 section 3.1).
type DeviceAuthorizationRequest struct {
	ClientID string `json:"client_id" doc:"deputy-cli"`
}

// DeviceAuthorization starts a login on a machine without a browser (RFC 8628 section 3.2).
type DeviceAuthorization struct {
	DeviceCode      string `json:"device_code" doc:"the secret for polling the token endpoint"`
	UserCode        string `json:"user_code" doc:"the code that the user types"`
	VerificationURI string `json:"verification_uri"`
	ExpiresIn       int64  `json:"expires_in" doc:"seconds"`
	Interval        int64  `json:"interval" doc:"seconds between polls"`
}

// LoginDecision is the body of POST /api/v1/me/logins. It has either a user code or a challenge.
type LoginDecision struct {
	UserCode  string `json:"user_code,omitempty" doc:"of a device; case, spaces and hyphens are ignored"`
	Challenge string `json:"code_challenge,omitempty" doc:"of a command line on the browser's machine; S256 (RFC 7636)"`
	Allow     bool   `json:"allow"`
}

// Login is a recorded decision.
type Login struct {
	Code  string `json:"code,omitempty" doc:"for a challenge: the code to pass to the command line"`
	Index uint64 `json:"index" doc:"send it as X-Deputy-Index with the code"`
}

// LoginRedemption is the body of POST /api/v1/logins/token.
type LoginRedemption struct {
	Code     string `json:"code"`
	Verifier string `json:"code_verifier" doc:"RFC 7636"`
}
