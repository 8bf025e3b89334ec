// Agents may act only from within the corporate network.
//
// Off until it knows your network: put your own address ranges in the place of these two, which are nobody's
// (RFC 5737, RFC 3849), and switch it to monitor, then to enforce. A caller whose address is not known is refused.
// Behind a load balancer, configure the proxies that are trusted, or every caller has the balancer's address.
@description("Agents cannot act from addresses outside of the corporate network")
forbid (
  principal is Agent,
  action in [Action::"CreateSession", Action::"CallTool"],
  resource
)
unless {
  context has source_ip &&
  (context.source_ip.isInRange(ip("192.0.2.0/24")) ||
   context.source_ip.isInRange(ip("2001:db8::/32")))
};
