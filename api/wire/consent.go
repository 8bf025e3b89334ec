package wire

import "github.com/deputy-id/deputy/identity"

// DefaultMaxConsentSeconds is 30 days.
const DefaultMaxConsentSeconds = 30 * 86400

// OAuthClientRequest registers an agent as an OAuth client, either by its URL or with redirect URIs.
type OAuthClientRequest struct {
	Scopes            identity.Scopes `json:"scopes,omitempty" doc:"creates the agent with these scopes and their applications; an existing agent must have exactly these; absent: the agent must exist"`
	URL               string          `json:"url,omitempty" doc:"the client_id of a client with a metadata document, which supplies the name, the redirect URIs and the authentication method"`
	Document          string          `json:"document,omitempty" doc:"the JSON text at url; if present, nodes never fetch it"`
	DisplayName       string          `json:"display_name,omitempty" doc:"shown on the consent page; default: the agent's name"`
	RedirectURIs      []string        `json:"redirect_uris,omitempty" doc:"1 to 16: https, http on loopback with any port, or a private scheme"`
	Confidential      bool            `json:"confidential,omitempty" doc:"true: the client must authenticate with a credential of its agent"`
	MaxConsentSeconds int64           `json:"max_consent_seconds,omitempty" doc:"the longest consent that users can choose; default: 30 days"`
}

// OAuthClient is an agent that can ask users for consent in a browser.
type OAuthClient struct {
	AgentID           string          `json:"agent_id"`
	ClientID          string          `json:"client_id" doc:"the URL, or else the agent's name"`
	URL               string          `json:"url,omitempty"`
	Pasted            bool            `json:"pasted,omitempty" doc:"true: nodes never fetch the document"`
	DisplayName       string          `json:"display_name"`
	RedirectURIs      []string        `json:"redirect_uris"`
	Confidential      bool            `json:"confidential"`
	MaxConsentSeconds int64           `json:"max_consent_seconds"`
	Scopes            identity.Scopes `json:"scopes"`
	Applications      []string        `json:"applications"`
	Status            identity.Status `json:"status"`
	Revision          uint64          `json:"revision" doc:"log index of the agent's last change"`
}

// AuthorizationRequest is a checked query of /oauth2/authorize. It has either a prompt or a redirect.
type AuthorizationRequest struct {
	Prompt   *ConsentPrompt `json:"prompt,omitempty" doc:"the content of the consent page"`
	Redirect string         `json:"redirect,omitempty" doc:"the request is invalid; this address reports the error to the client"`
	Error    string         `json:"error,omitempty" doc:"with redirect: the error in words"`
}

// ConsentPrompt is the content of the consent page.
type ConsentPrompt struct {
	AgentID                string         `json:"agent_id"`
	ClientName             string         `json:"client_name"`
	ClientHost             string         `json:"client_host,omitempty" doc:"the host of the client's URL; unlike the name, the client can't choose it freely"`
	RedirectHost           string         `json:"redirect_host" doc:"the host or private scheme that receives the code"`
	Loopback               bool           `json:"loopback" doc:"true: a program on the user's computer receives the code, so the page must warn"`
	Application            string         `json:"application"`
	ApplicationDescription string         `json:"application_description,omitempty"`
	Scopes                 []ConsentScope `json:"scopes"`
	Durations              []int64        `json:"durations_seconds" doc:"the choices, shortest first; the last is the default"`
}

// ConsentScope is a requested scope.
type ConsentScope struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
}

// ConsentDecision is the user's answer on the consent page.
type ConsentDecision struct {
	Query    string `json:"query" doc:"the raw query of /oauth2/authorize"`
	FormID   string `json:"form_id" doc:"16 to 128 random characters, chosen when the page is shown; a repeat returns the same redirect"`
	Allow    bool   `json:"allow"`
	Duration int64  `json:"duration_seconds,omitempty" doc:"default: the client's maximum"`
}

// ConsentResult sends the browser back to the client.
type ConsentResult struct {
	Redirect     string `json:"redirect" doc:"the redirect URI with a code or an error"`
	DelegationID string `json:"delegation_id,omitempty" doc:"absent if the redirect has an error"`
}
