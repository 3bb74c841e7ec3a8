# shellcheck shell=bash
# What eng/test says: its progress, the outcome of each step, and the failures once more at the end, because people
# read the end first and sometimes only the end is kept. "again" is the command that repeats a failure.

passed=0 failed=0 skipped=0 failures=''

# announce WHAT SECONDS [SUBJECT]: 0 seconds if the usual time is not known.
announce() {
    local usual="$2 s"
    if (($2 >= 120)); then usual="$((($2 + 30) / 60)) minutes"; fi
    if (($2)); then echo "eng/test: $1; usually $usual${3:+ for $3}"; else echo "eng/test: $1"; fi
}

# add_failure NAME MESSAGE
add_failure() {
    failed=$((failed + 1))
    failures+="FAILED $1: ${2:0:400}"$'\n'"  repeat it with: ${again:?} --filter $1"$'\n'
}

# add_skip NAME REASON: as root on Debian every prerequisite can be installed, so a skip hides a problem.
add_skip() {
    if ((EUID == 0)) && [[ -e /etc/debian_version ]] &&
        [[ ! $2 =~ (kernel .* is no longer offered|this kernel has no|this checkout has no history) ]]; then
        add_failure "$1" "it was skipped: $2"
    else
        skipped=$((skipped + 1))
        echo "eng/test: skipped $1: $2"
    fi
}

# Prints each test of xunit's XML report as: RESULT CLASS.METHOD MESSAGE.
read_report() {
    paste --serial --delimiters=' ' "$1" | sed 's/<test /\n/g' | sed -nE '2,$ {
        s/^[^>]* result="(\w+)"[^>]* type="[^"]*\.([^".]+)" method="(\w+)"[^>]*>/\1 \2.\3 /
        s/^(\S+ \S+) .*<(message|reason)>([^<]*)<.*/\1 \3/
        s/&lt;/</g; s/&gt;/>/g; s/&amp;/\&/g; s/\\"/"/g
        p
    }'
}

# report_step NAME EXIT_CODE SECONDS LOG REPORT: REPORT is the report of a suite; another step counts as one test.
report_step() {
    local name=$1 code=$2 log=$4 report=$5 before=("$passed" "$failed" "$skipped") result test message
    local verdict=passed
    if [[ -s $report ]]; then
        while read -r result test message; do
            case $result in
                Pass) passed=$((passed + 1)) ;;
                Skip) add_skip "$test" "$message" ;;
                NotRun) ;; # Only eng/bench runs measurements.
                *) add_failure "$test" "$message" ;;
            esac
        done < <(read_report "$report")
    elif [[ -z $report ]] && ((code == 0)); then
        passed=$((passed + 1))
    elif [[ -z $report ]] && ((code == 3 || code == 77)); then
        add_skip "$name" "$(tail -n 1 "$log")"
        code=0
    fi
    if ((code != 0)); then
        tail -n 120 "$log" | cut -c 1-300
        echo "eng/test: all of its output: $log"
        # A crash or a hang leaves no failed test. Fresh seeds and the fuzzer print a command of their own.
        ((failed > before[1])) ||
            add_failure "$name" "it ended with $code after $3 s: $(grep -m 1 'replay it' "$log" || tail -n 3 "$log")"
    elif [[ -z ${filter:-} && "${before[*]}" == "$passed $failed $skipped" ]]; then
        add_failure "$name" 'it ran no test'
    fi
    echo "eng/test: $name took $3 s: $((passed - before[0])) passed, $((failed - before[1])) failed," \
        "$((skipped - before[2])) skipped"
    if ((skipped > before[2])); then verdict=skipped; fi
    if ((skipped > before[2] && passed > before[0])); then verdict=partly-skipped; fi
    if ((failed > before[1])); then verdict=FAILED; fi
    record_result "$name" "$verdict" "$3" $((passed - before[0]))
}

report_all() {
    if ((failed)); then
        head -n 120 <<<"$failures"
        echo "eng/test: this host has a load of $(cut -d ' ' -f 1-3 /proc/loadavg)," \
            "$(df -h --output=avail "${TMPDIR:-/tmp}" | tail -n 1 | tr -d ' ') free for temporary files," \
            "and $(awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo) MiB of free memory"
    fi
    echo "eng/test: ended after $((SECONDS / 60)) min $((SECONDS % 60)) s"
    echo "$passed passed, $failed failed, $skipped skipped"
    ((failed == 0 && passed > 0))
}
