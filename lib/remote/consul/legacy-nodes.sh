# shellcheck shell=sh
# Describes the nodes of a cluster that is being migrated. Prints tab-separated rows with JSON escapes:
#   member NAME ADDRESS STATUS ROLE ORIGIN   a member of the gossip pool. ORIGIN is `stack` if it has this stack's agent
#                                            configuration, `other` if not, and `none` if it is not in the catalog
#   orphan NAME ADDRESS                      a catalog entry that an agent wrote, but that no member looks after
#   script NODE CHECK_ID                     a script or Docker check
# @include host/shared/json.sh

# Consul would filter the lists for a token without permissions, and still respond with 200.
token=$(api_request GET acl/token/self)
case $token in
  *' 200' | *'ACL support disabled'*) ;;
  *) echo "GET acl/token/self: $token" >&2 && exit 1 ;;
esac

label() { sed -n "s/^./$1$(printf '\t')&/p"; }

# Only agents set the metadata key consul-network-segment, so its absence marks an external node.
has_agent='%22consul-network-segment%22%20in%20Meta'
agents=$(api_rows "catalog/nodes?consistent&filter=$has_agent" '*' Node Address)
nodes=$(api_rows 'catalog/nodes?consistent' '*' Node Meta.trust)
is_serf_or_script='CheckID==serfHealth%20or%20Type==script%20or%20Type==docker'
checks=$(api_rows "health/state/any?filter=$is_serf_or_script" '*' Node CheckID)
members=$(api_rows agent/members '*' Name Addr Status Tags.role)

{
  printf '%s\n' "$nodes" | label node
  printf '%s\n' "$checks" | label check
  printf '%s\n' "$members" | label member
  printf '%s\n' "$agents" | label agent
} | awk -F '\t' -v OFS='\t' '
  { name = tolower($2) }
  $1 == "node" { origin[name] = $3 == "" ? "other" : "stack" }
  $1 == "check" && $3 == "serfHealth" { watched[name] }
  $1 == "check" && $3 != "serfHealth" { print "script", $2, $3 }
  $1 == "member" { watched[name]; print $0, (name in origin) ? origin[name] : "none" }
  $1 == "agent" && !(name in watched) { print "orphan", $2, $3 }'
