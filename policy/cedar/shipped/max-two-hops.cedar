// user → agent → sub-agent, and no further.
@description("Delegation chains cannot exceed two hops")
forbid (
  principal is Agent,
  action == Action::"CreateSession",
  resource
)
when { context.chain_depth > 2 };
