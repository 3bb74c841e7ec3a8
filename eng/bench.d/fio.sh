# shellcheck shell=bash
# Reads figures from fio's report and from processes, for the cluster benchmarks.

# fio_numbers FILE: of a report in JSON (a run of only reads or only writes, with percentiles of the whole
# latency), prints "PER_SECOND REQUESTS MEDIAN", the median in microseconds.
fio_numbers() {
    awk '
        /^ *"(read|write|trim|sync)" : \{/ { part = $1; gsub(/"/, "", part) }
        part !~ /read|write/ { next }
        /"iops" :/ { gsub(/,/, ""); iops[part] = $3 }
        /"total_ios" :/ { gsub(/,/, ""); total[part] = $3 }
        /^ *"lat_ns" :/ { inside = 1 }
        /"bw_min" :/ { inside = 0 }
        inside && /"50\.000000" :/ { gsub(/,/, ""); median[part] = $3 }
        END {
            part = (total["write"] > total["read"]) ? "write" : "read"
            printf "%.1f %d %.1f\n", iops[part], total[part], median[part] / 1000
        }' "$1"
}

# ticks PID...: CPU time of processes, including threads that have exited, in clock ticks.
ticks() {
    local pid
    for pid in "$@"; do cat "/proc/$pid/stat"; done |
        awk '{ sub(/.*\) /, ""); sum += $12 + $13 } END { print sum + 0 }'
}

# memory PID...: "RSS PSS", the sums over processes, in MiB.
memory() {
    local pid
    for pid in "$@"; do cat "/proc/$pid/smaps_rollup"; done |
        awk '/^Rss:/ { rss += $2 } /^Pss:/ { pss += $2 } END { printf "%.0f %.0f\n", rss / 1024, pss / 1024 }'
}

# joined VALUE...: with slashes between them.
joined() {
    local all
    all=$(printf ' / %s' "$@")
    echo "${all:3}"
}

# ratio A B: with two decimal places.
ratio() { awk -v a="$1" -v b="$2" 'BEGIN { printf (b > 0) ? "%.2f" : "-", a / (b > 0 ? b : 1) }'; }
