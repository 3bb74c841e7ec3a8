# shellcheck shell=bash disable=SC2154 # the arrays are those of steps.sh
# The results of the steps for one state of the working tree. They let a run continue, and give the host's pace.
# Each line of their file is: STEP VERDICT SECONDS USUAL_SECONDS PASSED_TESTS.

declare -A verdict_of=() time_of=()

# results_file: prints the file's name for the present state. Variables such as QUBLK_FULL change what a step checks.
results_file() {
    local state
    state=$({
        echo "${fresh_seed:?}"
        env | grep '^QUBLK_' | grep -v '^QUBLK_ANALYZERS=' | sort
        git rev-parse HEAD
        git diff --no-ext-diff --binary HEAD
        git ls-files -z --others --exclude-standard | { xargs -0 --no-run-if-empty sha256sum 2>&1 || true; }
    } | sha256sum)
    echo "${logs:?}/results-${state:0:12}"
}

open_results() {
    results=$(results_file)
    touch "$results"
}

# record_result STEP VERDICT SECONDS PASSED_TESTS
record_result() {
    if [[ $results != *-edited && $results != "$(results_file)" ]]; then
        echo 'eng/test: the working tree has changed, so a later run will repeat the steps from here on'
        cp "$results" "$results-edited"
        results+=-edited
    fi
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

print_row() { printf '%-20s %-6s %7s %7s  %s\n' "$@"; }

# print_results STEP...
print_results() {
    local step
    echo
    print_row STEP TIER SECONDS USUAL RESULT
    for step; do
        print_row "$step" "${tier_of[$step]}" "${time_of[$step]:--}" "${seconds_of[$step]}" "${verdict_of[$step]:-left out}"
    done
    echo
    for step; do
        if [[ ${verdict_of[$step]:-} == passed* ]] && grep -q "^$step FAILED " "$results"; then
            echo "eng/test: $step has failed in an earlier run of the same code; look for the cause"
        fi
    done
}
