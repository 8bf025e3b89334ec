package fsm

// kind is what a build knows of a type of command.
type kind struct {
	name  string // in metrics and messages
	since Format // no cluster of an older format may have it in its log
	read  func(data []byte) (Body, error)
}

// reads makes the kind of a command whose body is a T.
func reads[T Body](name string, since Format) kind {
	return kind{name: name, since: since, read: func(data []byte) (Body, error) { return strict[T](data) }}
}

// kinds are all commands that this build reads. decodeBody reads those without a reader here by itself.
var kinds = map[Type]kind{
	TypeBatch:              {name: "batch", since: 1},
	TypeTick:               reads[Tick]("tick", 1),
	TypePurge:              reads[Purge]("purge", 1),
	TypePutSettings:        reads[PutSettings]("put-settings", 1),
	TypeCreateAgent:        reads[CreateAgent]("create-agent", 1),
	TypeUpdateAgent:        reads[UpdateAgent]("update-agent", 1),
	TypeSetAgentStatus:     reads[SetAgentStatus]("set-agent-status", 1),
	TypeKillAgent:          reads[KillAgent]("kill-agent", 1),
	TypeDeleteAgent:        reads[DeleteAgent]("delete-agent", 1),
	TypeAddCredential:      reads[AddCredential]("add-credential", 1),
	TypeRemoveCredential:   reads[RemoveCredential]("remove-credential", 1),
	TypeCreatePrincipal:    reads[CreatePrincipal]("create-principal", 1),
	TypeUpdatePrincipal:    reads[UpdatePrincipal]("update-principal", 1),
	TypeSetPrincipalStatus: reads[SetPrincipalStatus]("set-principal-status", 1),
	TypeKillPrincipal:      reads[KillPrincipal]("kill-principal", 1),
	TypeDeletePrincipal:    reads[DeletePrincipal]("delete-principal", 1),
	TypeCreateApplication:  reads[CreateApplication]("create-application", 1),
	TypeUpdateApplication:  reads[UpdateApplication]("update-application", 1),
	TypeDeleteApplication:  reads[DeleteApplication]("delete-application", 1),
	TypeCreateDelegation:   {name: "create-delegation", since: 1},
	TypeWithdrawDelegation: reads[WithdrawDelegation]("withdraw-delegation", 1),
	TypeStopPair:           reads[StopPair]("stop-pair", 2),
	TypeActivatePair:       reads[ActivatePair]("activate-pair", 2),
	TypeSaveFence:          reads[SaveFence]("save-fence", 2),
	TypeRevoke:             reads[Revoke]("revoke", 1),
	TypeCreateAPIToken:     reads[CreateAPIToken]("create-api-token", 1),
	TypeDeleteAPIToken:     reads[DeleteAPIToken]("delete-api-token", 1),
	TypeCreateJoinToken:    reads[CreateJoinToken]("create-join-token", 1),
	TypeAdmitMember:        reads[AdmitMember]("admit-member", 1),
	TypeUpdateMember:       reads[UpdateMember]("update-member", 1),
	TypeRemoveMember:       reads[RemoveMember]("remove-member", 1),
	TypeBarMember:          reads[BarMember]("bar-member", 1),
	TypeDrainMember:        reads[DrainMember]("drain-member", 1),
	TypeRotateKey:          reads[RotateKey]("rotate-key", 1),
	TypeRotateGossip:       reads[RotateGossip]("rotate-gossip", 1),
	TypeDeleteJoinToken:    reads[DeleteJoinToken]("delete-join-token", 2),
	TypeRecover:            reads[Recover]("recover", 1),
	TypeBeginRestore:       reads[BeginRestore]("begin-restore", 1),
	TypeImport:             reads[Import]("import", 1),
	TypeEndRestore:         reads[EndRestore]("end-restore", 1),
	TypeOpenMinting:        reads[OpenMinting]("open-minting", 1),
	TypeSetFormat:          {name: "set-format", since: 1, read: readSetFormat},
	TypePublishKey:         reads[PublishKey]("publish-key", 1),
	TypeRetireKey:          reads[RetireKey]("retire-key", 1),
	TypeTrustIssuer:        reads[TrustIssuer]("trust-issuer", 1),
	TypeDistrustIssuer:     reads[DistrustIssuer]("distrust-issuer", 1),
	TypeConfigureSignIn:    reads[ConfigureSignIn]("configure-sign-in", 2),
	TypeStartSignIn:        reads[StartSignIn]("start-sign-in", 2),
	TypeEndSignIns:         reads[EndSignIns]("end-sign-ins", 2),
	TypeLinkAccount:        reads[LinkAccount]("link-account", 2),
	TypeResolveLink:        reads[ResolveLink]("resolve-link", 2),
	TypePutPolicy:          reads[PutPolicy]("put-policy", 1),
	TypeSetPolicyMode:      reads[SetPolicyMode]("set-policy-mode", 1),
	TypeDeletePolicy:       reads[DeletePolicy]("delete-policy", 1),
	TypeRequestApproval:    reads[RequestApproval]("request-approval", 1),
	TypeDecideApproval:     reads[DecideApproval]("decide-approval", 1),
	TypeConsumeApproval:    reads[ConsumeApproval]("consume-approval", 1),
	TypePutOAuthClient:     reads[PutOAuthClient]("put-oauth-client", 2),
	TypeDeleteOAuthClient:  reads[DeleteOAuthClient]("delete-oauth-client", 2),
	TypeGrantConsent:       reads[GrantConsent]("grant-consent", 2),
	TypeUseRefreshToken:    reads[UseRefreshToken]("use-refresh-token", 2),
	TypeRegisterGateway:    reads[RegisterGateway]("register-gateway", 2),
	TypeDeregisterGateway:  reads[DeregisterGateway]("deregister-gateway", 2),
	TypeForgetGateway:      reads[ForgetGateway]("forget-gateway", 2),
	TypeDecideLogin:        reads[DecideLogin]("decide-login", 2),
	TypeRedeemLogin:        reads[RedeemLogin]("redeem-login", 2),
}

// decodeBody reads the body of one type. The types that kinds lacks are unknown to this build.
func decodeBody(t Type, data []byte, s *texts) (Body, error) {
	switch t {
	case TypeCreateDelegation: // comes by the thousand a second
		var b CreateDelegation
		if quickCreateDelegation(data, &b, s) {
			return b, nil
		}
		return strict[CreateDelegation](data)
	case TypeBatch:
		return decodeBatch(data, s)
	}
	k, known := kinds[t]
	if !known {
		return nil, &UnknownError{Type: t}
	}
	return k.read(data)
}

// Type implements Body.
func (Batch) Type() Type { return TypeBatch }

// Type implements Body.
func (Tick) Type() Type { return TypeTick }

// Type implements Body.
func (Purge) Type() Type { return TypePurge }

// Type implements Body.
func (PutSettings) Type() Type { return TypePutSettings }

// Type implements Body.
func (CreateAgent) Type() Type { return TypeCreateAgent }

// Type implements Body.
func (UpdateAgent) Type() Type { return TypeUpdateAgent }

// Type implements Body.
func (SetAgentStatus) Type() Type { return TypeSetAgentStatus }

// Type implements Body.
func (KillAgent) Type() Type { return TypeKillAgent }

// Type implements Body.
func (DeleteAgent) Type() Type { return TypeDeleteAgent }

// Type implements Body.
func (AddCredential) Type() Type { return TypeAddCredential }

// Type implements Body.
func (RemoveCredential) Type() Type { return TypeRemoveCredential }

// Type implements Body.
func (CreatePrincipal) Type() Type { return TypeCreatePrincipal }

// Type implements Body.
func (UpdatePrincipal) Type() Type { return TypeUpdatePrincipal }

// Type implements Body.
func (SetPrincipalStatus) Type() Type { return TypeSetPrincipalStatus }

// Type implements Body.
func (KillPrincipal) Type() Type { return TypeKillPrincipal }

// Type implements Body.
func (DeletePrincipal) Type() Type { return TypeDeletePrincipal }

// Type implements Body.
func (CreateApplication) Type() Type { return TypeCreateApplication }

// Type implements Body.
func (UpdateApplication) Type() Type { return TypeUpdateApplication }

// Type implements Body.
func (DeleteApplication) Type() Type { return TypeDeleteApplication }

// Type implements Body.
func (CreateDelegation) Type() Type { return TypeCreateDelegation }

// Type implements Body.
func (WithdrawDelegation) Type() Type { return TypeWithdrawDelegation }

// Type implements Body.
func (Revoke) Type() Type { return TypeRevoke }

// Type implements Body.
func (CreateAPIToken) Type() Type { return TypeCreateAPIToken }

// Type implements Body.
func (DeleteAPIToken) Type() Type { return TypeDeleteAPIToken }

// Type implements Body.
func (CreateJoinToken) Type() Type { return TypeCreateJoinToken }

// Type implements Body.
func (AdmitMember) Type() Type { return TypeAdmitMember }

// Type implements Body.
func (UpdateMember) Type() Type { return TypeUpdateMember }

// Type implements Body.
func (RemoveMember) Type() Type { return TypeRemoveMember }

// Type implements Body.
func (BarMember) Type() Type { return TypeBarMember }

// Type implements Body.
func (DrainMember) Type() Type { return TypeDrainMember }

// Type implements Body.
func (RotateKey) Type() Type { return TypeRotateKey }

// Type implements Body.
func (RotateGossip) Type() Type { return TypeRotateGossip }

// Type implements Body.
func (DeleteJoinToken) Type() Type { return TypeDeleteJoinToken }

// Type implements Body.
func (Recover) Type() Type { return TypeRecover }

// Type implements Body.
func (BeginRestore) Type() Type { return TypeBeginRestore }

// Type implements Body.
func (Import) Type() Type { return TypeImport }

// Type implements Body.
func (EndRestore) Type() Type { return TypeEndRestore }

// Type implements Body.
func (OpenMinting) Type() Type { return TypeOpenMinting }

// Type implements Body.
func (SetFormat) Type() Type { return TypeSetFormat }

// Type implements Body.
func (PublishKey) Type() Type { return TypePublishKey }

// Type implements Body.
func (RetireKey) Type() Type { return TypeRetireKey }

// Type implements Body.
func (TrustIssuer) Type() Type { return TypeTrustIssuer }

// Type implements Body.
func (DistrustIssuer) Type() Type { return TypeDistrustIssuer }

// Type implements Body.
func (PutPolicy) Type() Type { return TypePutPolicy }

// Type implements Body.
func (SetPolicyMode) Type() Type { return TypeSetPolicyMode }

// Type implements Body.
func (DeletePolicy) Type() Type { return TypeDeletePolicy }

// Type implements Body.
func (RequestApproval) Type() Type { return TypeRequestApproval }

// Type implements Body.
func (DecideApproval) Type() Type { return TypeDecideApproval }

// Type implements Body.
func (ConsumeApproval) Type() Type { return TypeConsumeApproval }

// Type implements Body.
func (RegisterGateway) Type() Type { return TypeRegisterGateway }

// Type implements Body.
func (PutOAuthClient) Type() Type { return TypePutOAuthClient }

// Type implements Body.
func (DeleteOAuthClient) Type() Type { return TypeDeleteOAuthClient }

// Type implements Body.
func (GrantConsent) Type() Type { return TypeGrantConsent }

// Type implements Body.
func (UseRefreshToken) Type() Type { return TypeUseRefreshToken }

// Type implements Body.
func (DeregisterGateway) Type() Type { return TypeDeregisterGateway }

// Type implements Body.
func (ForgetGateway) Type() Type { return TypeForgetGateway }

func (Batch) sealed()              {}
func (Tick) sealed()               {}
func (Purge) sealed()              {}
func (PutSettings) sealed()        {}
func (CreateAgent) sealed()        {}
func (UpdateAgent) sealed()        {}
func (SetAgentStatus) sealed()     {}
func (KillAgent) sealed()          {}
func (DeleteAgent) sealed()        {}
func (AddCredential) sealed()      {}
func (RemoveCredential) sealed()   {}
func (CreatePrincipal) sealed()    {}
func (UpdatePrincipal) sealed()    {}
func (SetPrincipalStatus) sealed() {}
func (KillPrincipal) sealed()      {}
func (DeletePrincipal) sealed()    {}
func (CreateApplication) sealed()  {}
func (UpdateApplication) sealed()  {}
func (DeleteApplication) sealed()  {}
func (CreateDelegation) sealed()   {}
func (WithdrawDelegation) sealed() {}
func (Revoke) sealed()             {}
func (CreateAPIToken) sealed()     {}
func (DeleteAPIToken) sealed()     {}
func (CreateJoinToken) sealed()    {}
func (AdmitMember) sealed()        {}
func (UpdateMember) sealed()       {}
func (RemoveMember) sealed()       {}
func (BarMember) sealed()          {}
func (DrainMember) sealed()        {}
func (RotateKey) sealed()          {}
func (RotateGossip) sealed()       {}
func (DeleteJoinToken) sealed()    {}
func (Recover) sealed()            {}
func (BeginRestore) sealed()       {}
func (Import) sealed()             {}
func (EndRestore) sealed()         {}
func (OpenMinting) sealed()        {}
func (SetFormat) sealed()          {}
func (PublishKey) sealed()         {}
func (RetireKey) sealed()          {}
func (TrustIssuer) sealed()        {}
func (DistrustIssuer) sealed()     {}
func (PutPolicy) sealed()          {}
func (SetPolicyMode) sealed()      {}
func (DeletePolicy) sealed()       {}
func (RequestApproval) sealed()    {}
func (DecideApproval) sealed()     {}
func (ConsumeApproval) sealed()    {}
func (PutOAuthClient) sealed()     {}
func (DeleteOAuthClient) sealed()  {}
func (GrantConsent) sealed()       {}
func (UseRefreshToken) sealed()    {}
func (RegisterGateway) sealed()    {}
func (DeregisterGateway) sealed()  {}
func (ForgetGateway) sealed()      {}
