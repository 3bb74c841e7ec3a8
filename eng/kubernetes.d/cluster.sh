# shellcheck shell=bash
# Starts and harms a Kubernetes cluster. For scripts that eng/kubernetes runs, which sets $work, $cgroup and $qublk.
# The script's own network has the control plane, and a bridge to the nodes. Nothing leads out of it.
set -eEuo pipefail
: "${work:?run this script with eng/kubernetes}" "${cgroup:?}" "${qublk:?}"
export KUBECONFIG=$work/admin.conf KUBECACHEDIR=$work/cache HELM_CACHE_HOME=$work/cache
api=198.51.100.1
nodes=(alpha beta 3rd)
# Further nodes, which a script may start.
spares=(delta epsilon zeta)
# The host's disk may be fuller than a kubelet would allow.
keep_free=0%

say() { printf -- '--- %3d s: %s\n' "$SECONDS" "$*"; }

fail() {
    trap - ERR
    printf 'FAILED: %s\n' "$*" >&2
    {
        kubectl get pods,pvc,nodes --all-namespaces --output wide --request-timeout 5s
        kubectl get events --all-namespaces --field-selector type=Warning --request-timeout 5s | tail -n 30
        tail -n 15 "$work"/*/log/pods/qublk_*/*/*.log "$work"/*/log/nbd-driver
    } >&2 || true
    # It may run in a subshell, whose end would go unnoticed.
    kill -USR1 $$
    exit 1
}
trap 'exit 1' USR1
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

# within SECONDS COMMAND...: waits until the command succeeds. The limit only ends a run that hangs.
within() {
    local limit=$((SECONDS + $1))
    until (trap - ERR && "${@:2}") >/dev/null 2>&1; do
        ((SECONDS < limit)) || fail "not within $1 s: ${*:2}"
        sleep "${poll:-0.5}"
    done
}

# spawn NAME COMMAND...: in a subshell, so that bash says nothing when it is killed.
spawn() {
    (
        "${@:2}" >>"$work/$1.log" 2>&1 &
        echo $! >"$work/$1.pid"
    )
}

# account NAME USER GROUP
account() {
    local token
    token=$(openssl rand -hex 16)
    echo "$token,$2,$2,$3" >>"$work/tokens.csv"
    cat >"$work/$1.conf" <<END
{apiVersion: v1, kind: Config, current-context: it, contexts: [{name: it, context: {cluster: it, user: it}}],
 clusters: [{name: it, cluster: {server: "https://$api", certificate-authority: $work/api.crt}}],
 users: [{name: it, user: {token: "$token"}}]}
END
}

api_start() {
    spawn api kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 192.0.2.1 --secure-port 443 \
        --tls-cert-file "$work/api.crt" --tls-private-key-file "$work/api.key" \
        --token-auth-file "$work/tokens.csv" --authorization-mode Node,RBAC --allow-privileged \
        --service-cluster-ip-range 198.51.100.0/24 --service-account-issuer "https://$api" \
        --service-account-{key,signing-key}-file="$work/api.key" --kubelet-preferred-address-types InternalIP \
        --kubelet-client-certificate "$work/api.crt" --kubelet-client-key "$work/api.key"
    within 120 kubectl get --raw /readyz
}

api_kill() { kill -KILL "$(<"$work/api.pid")"; }

number_of() { printf '%s\n' "${nodes[@]}" "${spares[@]}" | grep -nx "$1" | cut -d : -f 1; }

# The first process of a node.
init_of() { pgrep --parent "$(<"$work/$1.pid")"; }

# on NODE COMMAND...
on() { nsenter --target "$(init_of "$1")" --mount --net --pid "${@:2}"; }

# ask NODE ARGUMENT...: runs qublk against a node's daemon.
ask() {
    local init
    init=$(init_of "$1")
    QUBLK_SOCKET=/proc/$init/root/run/qublk/admin.sock "$qublk" "${@:2}"
}

# machine_start NUMBER: the node "vm" has Debian 13's kernel, and no stand-in. Only Kubernetes reaches into it.
machine_start() {
    ip tuntap add "node$1" mode tap
    ip link set "node$1" up master nodes
    ip route replace "10.244.$1.0/24" via "192.0.2.1$1"
    spawn cable /usr/bin/python3 eng/kubernetes.d/tap-relay.py "node$1" "$work/cable"
    within 30 test -S "$work/cable"
    spawn vm eng/vm --kernel 6.12 --modules '' --memory 3G --scratch 8G --timeout 3600 --writable "$work" \
        --net "$work/cable,192.0.2.1$1/24" --env "work=$work" --env "PATH=$PATH" -- eng/kubernetes.d/node vm "$1"
}

# node_start NODE: also after its death; its disk has what was written, and its memory is gone.
node_start() {
    local number
    number=$(number_of "$1")
    # A host boots without cgroups. A kubelet would wait six seconds for each old one's container.
    if [[ -d $cgroup/$1 ]]; then within 30 find "$cgroup/$1" -depth -type d -delete; fi
    mkdir -p "$cgroup/$1" "$work/$1"/{lib,log} "$work/journal"
    if [[ $1 == vm ]]; then
        machine_start "$number"
        return
    fi
    # shellcheck disable=SC2016 # for the inner shell
    spawn "$1" sh -c 'echo 0 >"$0/cgroup.procs" && exec "$@"' "$cgroup/$1" \
        unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc \
        catatonit -- "$PWD/eng/kubernetes.d/node" "$1" "$number"
    poll=0.05 within 30 init_of "$1"
    ip link add "node$number" up master nodes type veth peer name eth0 address "02:00:00:00:00:0$number" \
        netns "$(init_of "$1")"
    ip route replace "10.244.$number.0/24" via "192.0.2.1$number"
}

node_cut() { ip link set "node$(number_of "$1")" nomaster; }
node_heal() { ip link set "node$(number_of "$1")" master nodes; }

# The link goes first, because a host that dies closes no connection.
node_kill() {
    local init
    init=$(init_of "$1")
    node_cut "$1"
    kill -KILL "$init"
    ip link delete "node$(number_of "$1")" 2>/dev/null || true
    poll=0.05 within 60 test ! -e "/proc/$init"
}

cluster_start() {
    local node
    ip link set lo up
    ip link add nodes up address 02:00:00:00:01:00 type bridge
    ip address add 192.0.2.1/24 dev nodes
    # The address of the Service "kubernetes". No kube-proxy runs, so there is no other Service.
    ip address add "$api/32" dev nodes
    openssl req -x509 -newkey rsa:2048 -noenc -keyout "$work/api.key" -out "$work/api.crt" -subj /CN=api \
        -addext "subjectAltName=IP:$api,IP:127.0.0.1" 2>/dev/null
    account admin admin system:masters
    for node in "${nodes[@]}" "${spares[@]}"; do account "$node" "system:node:$node" system:nodes; done
    spawn etcd etcd --data-dir "$work/etcd" --unsafe-no-fsync \
        --{listen,advertise}-client-urls=http://127.0.0.1:2379
    for node in "${nodes[@]}"; do node_start "$node"; done
    api_start
    touch "$work/api.up"
    spawn controllers kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
        --service-account-private-key-file "$work/api.key" --root-ca-file "$work/api.crt" \
        --flex-volume-plugin-dir "$work/flex"
    spawn scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
    within 600 kubectl wait --for condition=Ready "${nodes[@]/#/node/}" --timeout 120s
    within 60 kubectl get serviceaccount default
}

# cluster_erase: ends the nodes and the control plane, and deletes all that they have stored.
cluster_erase() {
    local part
    for part in "${nodes[@]}"; do node_kill "$part"; done
    for part in scheduler controllers api etcd; do
        kill -KILL "$(<"$work/$part.pid")"
        within 60 test ! -e "/proc/$(<"$work/$part.pid")/fd/1"
    done
    ip link delete nodes
    for part in "${nodes[@]}" etcd cache journal tokens.csv api.up; do rm -rf --one-file-system "${work:?}/$part"; done
}

# chart install|upgrade OPTION...: with the settings that the nodes here need.
chart() {
    helm "$1" qublk "${chart_dir:-deploy/helm/qublk}" --namespace qublk --create-namespace \
        --set daemon.modulesDir=/var/lib/modules \
        ${keep_free:+--set "daemon.settings.keep-free=$keep_free"} \
        --set daemon.settings.nbd-driver=/run/qublk/nbd --set kubeletDir=/var/lib/elsewhere "${@:2}" \
        >"$work/helm.log" 2>&1 || fail "helm $*: $(<"$work/helm.log")"
}

is_whole() {
    ask "${nodes[0]}" status --json | jq -e --argjson all "${#nodes[@]}" '.leader != null and
        ([.nodes[] | select(.isReachable and .isVoter)] | length) == 3 and
        all(.nodes[]; .isReachable) and (.nodes | length) == $all and
        all(.volumes[]; .health == "healthy" or .health == "detached")' &&
        kubectl get csinodes --output json | jq -e 'all(.items[]; .spec.drivers | length == 1)' &&
        kubectl get nodes --output json | jq -e 'all(.items[]; .spec.taints == null)' &&
        [[ $(kubectl get csistoragecapacities --namespace qublk --output name) ]]
}
