# shellcheck shell=bash
# For the tests in which nodes come and go.
: "${work:?}"

# status_has NODE FILTER
status_has() { ask "$1" status --json | jq -e "$2"; }

# consists_of NODE...: these are the members, three of them vote, and all volumes are well.
consists_of() {
    ask "$1" status --json | jq -e --arg names "${*/#3rd/n-3rd}" '.leader != null and
        ([.nodes[].name] | sort) == ($names | split(" ") | sort) and
        all(.nodes[]; .isReachable and .standing == "active") and ([.nodes[] | select(.isVoter)] | length) == 3 and
        all(.volumes[]; .health == "healthy" or .health == "detached")'
}

# running_on NODE COMPONENT: names its pods there.
running_on() {
    kubectl get pods --namespace qublk --selector "app.kubernetes.io/component=$2" --output name \
        --field-selector "spec.nodeName=$1,status.phase=Running" | grep .
}

# drain NODE [OPTION...]
drain() { kubectl drain --ignore-daemonsets --delete-emptydir-data --timeout 600s "$@" >"$work/$1.drain" 2>&1; }

# is_held NODE: a drain of it would wait now.
is_held() { ! drain "$1" --dry-run=server --timeout 2s && grep -q 'disruption budget' "$work/$1.drain"; }
