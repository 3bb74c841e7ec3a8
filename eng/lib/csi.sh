# shellcheck shell=bash disable=SC2154 # root and cluster: set by the caller
# Calls the CSI driver of a cluster of cluster.sh, whose sockets are $cluster/NODE/SERVICE.sock.

# csi NODE SERVICE METHOD REQUEST: a gRPC call by other programs than ours. Prints the reply, or the error.
csi() {
    local protoc=(protoc -I "$root/src/Csi/Protocol" csi.proto) file length
    file=$(mktemp)
    "${protoc[@]}" "--encode=csi.v1.$3Request" <<<"$4" >"$file.message"
    length=$(stat -c %s "$file.message")
    { printf %b "$(printf '\\0\\0\\0\\x%x\\x%x' $((length >> 8)) $((length & 255)))" && cat "$file.message"; } >"$file"
    # A kubelet too repeats a call that ends with UNAVAILABLE.
    for _ in 1 2 3 4 5; do
        curl --silent --http2-prior-knowledge --unix-socket "$cluster/$1/$2.sock" --data-binary "@$file" \
            --header 'content-type: application/grpc' --dump-header "$file.head" --output "$file.reply" \
            "http://localhost/csi.v1.$2/$3"
        grep -q '^grpc-status: 14' "$file.head" || break
    done
    if ! grep -q '^grpc-status: 0' "$file.head"; then
        grep '^grpc-' "$file.head"
        return 1
    fi
    tail -c +6 "$file.reply" | "${protoc[@]}" "--decode=csi.v1.$3Response"
}
