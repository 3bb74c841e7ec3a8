# shellcheck shell=bash disable=SC2154 # the arrays are those of steps.sh
# The results of the steps for one state of the working tree. They let a run continue, and give the host's pace.
# Each line of their file is: STEP VERDICT SECONDS USUAL_SECONDS PASSED_TESTS.

declare -A verdict_of=() time_of=()

# open_results WORD...: the words are what else the results depend on.
open_results() {
    local state
    state=$({
        echo "$@"
        git rev-parse HEAD
        git diff --no-ext-diff --binary HEAD
        git ls-files -z --others --exclude-standard | { xargs -0 --no-run-if-empty sha256sum 2>&1 || true; }
    } | sha256sum)
    results=${logs:?}/results-${state:0:12}
    touch "$results"
}

# record_result STEP VERDICT SECONDS PASSED_TESTS
record_result() {
    verdict_of[$1]=$2 time_of[$1]=$3
    echo "$1 $2 $3 ${seconds_of[$1]} $4" >>"$results"
}

# reuse_result STEP: fails unless the last run of the step has passed.
reuse_result() {
    local verdict seconds tests
    read -r _ verdict seconds _ tests <<<"$(awk -v step="$1" '$1 == step' "$results" | tail -n 1)"
    [[ $verdict == passed ]] || return 1
    verdict_of[$1]='passed earlier' time_of[$1]=$seconds
    passed=$((passed + tests))
}

# expected_seconds STEP: its usual time, at the pace of the steps that have passed.
expected_seconds() {
    awk -v seconds="${seconds_of[$1]}" '
        $2 == "passed" && $4 > 0 { taken += $3; usual += $4 }
        END { print int(usual ? seconds * taken / usual : seconds) }' "$results"
}

# print_results STEP...
print_results() {
    local step verdict row='%-20s %-6s %7s %7s  %s\n'
    # shellcheck disable=SC2059 # one format for all rows
    {
        printf "\n$row" STEP TIER SECONDS USUAL RESULT
        for step; do
            verdict=${verdict_of[$step]:-left out}
            if [[ $verdict == passed* ]] && grep -q "^$step FAILED " "$results"; then verdict+=', but failed before'; fi
            printf "$row" "$step" "${tier_of[$step]}" "${time_of[$step]:--}" "${seconds_of[$step]}" "$verdict"
        done
    }
    echo
}
