# A sample configuration: the first node of a cluster, on one machine, as deputy.service starts it.
# Every key but node_id and data_dir has a default; an unknown key is an error that names its line.

# The node's name. It is never used again, also after the node was removed from its cluster.
node_id: n1

# Keys, log and snapshots; made with mode 0700 where it is missing. Only this node may use it.
data_dir: /var/lib/deputy/data

# How a new node comes into being; both are ignored once there is data.
# The first node of a new cluster starts it and writes the first admin token to a file of mode 0600:
bootstrap: true
root_token_file: /var/lib/deputy/root-token
# Every further node joins with a single-use token from `deputy cluster join-token` instead:
# join_token_file: /var/lib/deputy/join-token

# The `iss` of every token. It is replicated when the cluster starts and the same at every node: for more
# than one node use the name under which clients reach all of them. Default: the first node's public URL.
# issuer: https://deputy.example.com
# external_urls: [https://deputy.internal.example.com]

# For clients. Beyond loopback give it a certificate, or a proxy in front that has one.
public:
  listen: 127.0.0.1:8401
  # url: https://n1.deputy.example.com
  # The node takes renewed files without a restart.
  # tls_cert: /etc/deputy/tls.crt
  # tls_key: /etc/deputy/tls.key
  # Networks of proxies whose X-Forwarded-For is believed.
  # trusted_proxies: [10.0.0.0/8]

# For the other nodes: TCP with mutual TLS, pinned keys. `advertise` is what the others dial; it is needed
# where `listen` is 0.0.0.0.
cluster:
  listen: 127.0.0.1:8411
  # advertise: 10.0.0.1:8411

# For the other nodes: TCP and UDP, encrypted.
gossip:
  listen: 127.0.0.1:8431
  # advertise: 10.0.0.1:8431

# For operators: /metrics, /healthz, /readyz, /debug/pprof. It asks for no credential: keep it private.
ops:
  listen: 127.0.0.1:8421

# Where clients and issuers publish their keys, and webhooks, is typed in by people. This node speaks only to the
# public internet, and only https, unless an address is listed here.
# outbound:
#   allow: [10.1.0.0/16]
#   allow_http: []
#   ca_file: /etc/deputy/ca.pem

log:
  level: info # debug, info, warn, error
  format: json # text, json

# What one caller may ask of this node; 0 is no limit.
limits:
  requests_per_second: 0
  connections_per_address: 0

# The last of the data folder's file system is kept for what stops something. Below the reserve this node does not
# want to lead, and where it must, it takes only that; below a quarter of it the process ends before a write of its
# log can fail. 0 keeps none.
disk:
  reserve_mib: 256

# The record of every decision, in the data folder. It is written before the answer; with full: block there is no answer
# without it. On the disk within 50 ms, or with sync: always before the answer.
audit:
  sync: batched # always
  full: block # drop-and-count
  segment_mib: 64
  # The first limit reached applies. One record a second takes about 7 MB a day, so 10 GiB hold 90 days
  # at 14 records/s, and 36 hours at 1,000.
  retention_days: 90
  retention_mib: 10240
  checkpoint_seconds: 1
  introspections: tools # those that name a tool; all, none
  # Where records go besides, each at its own pace.
  # sinks:
  #   - {name: archive, type: file, path: /var/lib/deputy/audit-export.jsonl}
  #   - {name: collector, type: stdout}
  #   - {name: siem, type: syslog, address: "siem.example.com:6514", tls: true}
  #   - {name: lake, type: webhook, url: "https://lake.example.com/deputy", secret_file: /etc/deputy/lake-secret}

# What this node remembers of the sessions that it has started, for `deputy session list`: a session takes 180 to 650
# bytes, so this is some hundred thousand of them at least. What ends soonest makes room, and the list says what it lacks.
sessions:
  index_mib: 256

# Who is told of approvals that agents wait for. The node that leads tells, so every node should have the same. Addresses
# that are not of the public internet have to be allowed under outbound.
# approvals:
#   webhooks:
#     - url: https://approvers.example.com/deputy
#       secret_file: /etc/deputy/approvals.secret
