# shellcheck shell=bash disable=SC2004,SC2154 # the arrays are the associative ones of steps.sh
# Which steps eng/test runs, and in which order. Each choose_ function sets the array "steps".

# A clone does not know what landed before, so "recent" is a time before its last commit.
recent_seconds=$((4 * 3600))

# concerns STEP GIT_ARGUMENT...: whether git prints anything for the paths of the step.
concerns() {
    local paths scenario found
    read -r -a paths <<<"${paths_of[$1]}"
    for scenario in $(scenarios_of "$1"); do paths+=("tests/Vm/scenarios/$scenario.sh"); done
    found=$(git "${@:2}" -- "${paths[@]}") || exit
    [[ -n $found ]]
}

choose_tiers() { mapfile -t steps < <(steps_of "$@"); }

choose_changed() {
    local step
    steps=()
    for step in $(steps_of quick demo ci slow); do
        if concerns "$step" status --porcelain --untracked-files=all; then steps+=("$step"); fi
    done
}

# add_recent_first STEP...: adds those that recent commits concern, and then the others.
add_recent_first() {
    local since step others=()
    since=$(($(git log -1 --format=%ct) - recent_seconds))
    for step; do
        if concerns "$step" rev-list -1 "--max-age=$since" HEAD; then steps+=("$step"); else others+=("$step"); fi
    done
    steps+=("${others[@]}")
}

choose_landing() {
    local ci slow first
    mapfile -t ci < <(steps_of ci)
    mapfile -t slow < <(steps_of slow)
    # Each commit moves the first step by 0.618 of the list, which spreads the beginnings most evenly.
    first=$(($(git rev-list --count HEAD) * 618 % 1000 * ${#slow[@]} / 1000))
    choose_tiers quick demo
    add_recent_first "${ci[@]}"
    add_recent_first "${slow[@]:first}" "${slow[@]:0:first}"
}

# Each scenario gets a step for each of its kernels, and the full counts on the first.
choose_full() {
    local step file name kernel kernels counts needs
    steps=()
    for step in "${all_steps[@]}"; do
        if [[ -z $(scenarios_of "$step") ]]; then steps+=("$step"); fi
    done
    for file in tests/Vm/scenarios/*.sh; do
        name=$(basename "$file" .sh) counts=1
        needs=$(needs_of_scenario "$name")
        read -r -a kernels <<<"$(sed -n 's/^# kernels: //p' "$file")"
        for kernel in "${kernels[@]}"; do
            add_step full "$name-on-$kernel" 0 "QUBLK_FULL=$counts" eng/vm-scenario "$name" "$kernel"
            needs_of[$name-on-$kernel]="native $needs"
            steps+=("$name-on-$kernel")
            counts=0
        done
    done
}

# suites_with NAME: the suites whose source has a class or a method with the last part of NAME in its name.
suites_with() {
    local suite
    for suite in $(printf '%s\n' "${command_of[@]}" | grep -oP '\bsuite \K\w+' | sort -u); do
        if git grep --quiet --untracked -E "^ *(public|internal) .*(class|void|Task) \w*${1##*[.+]}" "tests/$suite/*.cs" &&
            git grep --quiet --untracked -F "$(sed -E 's/^(.*[.+])?([^.+]+)[.+][^.+]+$/\2/' <<<"$1")" "tests/$suite"
        then
            echo "$suite"
        fi
    done
}

# choose_tests NAME MODE: a step for each suite with such tests. Outside of the quick mode it needs what the
# suite's own steps need.
choose_tests() {
    local suite step needs
    steps=()
    for suite in $(suites_with "$1"); do
        needs=''
        for step in "${all_steps[@]}"; do
            if [[ $2 != quick && "${command_of[$step]} " == *"suite $suite "* ]]; then needs+=${needs_of[$step]}; fi
        done
        add_step filter "$suite" 0 suite "$suite" -method "*$1*"
        needs_of[$suite]=$needs
        steps+=("$suite")
    done
}
