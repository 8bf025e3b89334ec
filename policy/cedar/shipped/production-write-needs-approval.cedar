// A run that no user is behind may not reach a system that is tagged production-write before a human has said yes to this
// very session, whatever the agent's type. To ask for each call of a tool instead, let the action be "CallTool".
@description("Agents that no user is behind cannot call systems tagged production-write without a human's approval")
@approval("required")
forbid (
  principal is Agent,
  action == Action::"CreateSession",
  resource
)
when { context.autonomous && resource.tags.contains("production-write") }
unless { context.approval };
