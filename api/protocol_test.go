package api

// What clients know from the RFCs and the manual.
const (
	grantClientCredentials = "client_credentials"
	grantExchange          = "urn:ietf:params:oauth:grant-type:token-exchange"
	grantJWTBearer         = "urn:ietf:params:oauth:grant-type:jwt-bearer"
	grantCIBA              = "urn:openid:params:grant-type:ciba"
	typeAccessToken        = "urn:ietf:params:oauth:token-type:access_token"
	typeJWT                = "urn:ietf:params:oauth:token-type:jwt"
	typeIDToken            = "urn:ietf:params:oauth:token-type:id_token"
	typeDelegation         = "urn:deputy:params:oauth:token-type:delegation"

	authorizePath     = "/oauth2/authorize"
	issuersPath       = "/api/v1/trusted-issuers"
	myDelegationsPath = "/api/v1/me/delegations"
	evaluationPath    = "/access/v1/evaluation"
	evaluationsPath   = "/access/v1/evaluations"

	maxBackups    = 2
	maxStreams    = 4096
	endedByClient = "client"
)
