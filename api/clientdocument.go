package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
)

// maxClientDocument leaves room above the 5 KB that the specification recommends.
const maxClientDocument = 16 << 10

// DocumentFetcher gets JSON from a configured address. See outbound.Client.
type DocumentFetcher interface {
	GetJSON(ctx context.Context, url string) (*outbound.Response, error)
}

// FetchClientDocument returns the client as the document at its URL describes it.
func (a *API) FetchClientDocument(client identity.OAuthClient) (*identity.OAuthClient, error) {
	if a.ClientDocuments == nil {
		return nil, errors.New("this node fetches no documents")
	}
	ctx, cancel := context.WithTimeout(context.Background(), keysWait)
	defer cancel()
	response, err := a.ClientDocuments.GetJSON(ctx, client.URL)
	if err != nil {
		return nil, err
	}
	return ReadClientDocument(client, response.Body)
}

// ReadClientDocument returns the client with the name, redirect URIs and authentication of a client ID metadata document.
func ReadClientDocument(client identity.OAuthClient, text []byte) (*identity.OAuthClient, error) {
	if len(text) > maxClientDocument {
		return nil, fmt.Errorf("it has %d bytes; at most %d are allowed", len(text), maxClientDocument)
	}
	var document struct {
		ID           string   `json:"client_id"`
		Name         string   `json:"client_name"`
		RedirectURIs []string `json:"redirect_uris"`
		Method       string   `json:"token_endpoint_auth_method"`
		Secret       *string  `json:"client_secret"`
	}
	switch err := json.Unmarshal(text, &document); {
	case err != nil:
		return nil, errors.New("it must be a JSON object with the string client_id and the array redirect_uris")
	case document.ID != client.URL:
		return nil, errors.New("its client_id must equal the URL, character for character")
	case document.Secret != nil, document.Method != "" && document.Method != "none" && document.Method != "private_key_jwt":
		return nil, errors.New("it must have no client_secret, and its token_endpoint_auth_method must be none or private_key_jwt")
	}
	client.DisplayName, client.RedirectURIs, client.Confidential = document.Name, document.RedirectURIs, document.Method == "private_key_jwt"
	return &client, client.Validate()
}
