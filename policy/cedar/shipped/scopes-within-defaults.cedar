// An agent may request no scope that it is not registered with.
@description("Agents cannot request scopes that are not in their default list")
forbid (
  principal is Agent,
  action == Action::"CreateSession",
  resource
)
unless { context.default_scopes.containsAll(context.requested_scopes) };
