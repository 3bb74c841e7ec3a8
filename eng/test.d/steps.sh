# shellcheck shell=bash disable=SC2034 # the arrays are for the scripts that source this file
# Reads tests/tiers, whose first lines describe its format.

all_steps=()
declare -A tier_of=() seconds_of=() command_of=() paths_of=() needs_of=() lists=()

# expand_lists WORD...: sets "expanded" to the words, with each @LIST replaced by its own.
expand_lists() {
    local word
    expanded=''
    for word; do
        if [[ $word == @* ]]; then expanded+=${lists[$word]?is no list of tests/tiers}; else expanded+=" $word"; fi
    done
}

# add_step TIER NAME SECONDS COMMAND...
add_step() {
    all_steps+=("$2")
    tier_of[$2]=$1 seconds_of[$2]=$3 command_of[$2]=${*:4} paths_of[$2]='' needs_of[$2]=''
}

read_steps() {
    local words expanded
    while read -r -a words; do
        expand_lists "${words[@]:1}"
        case ${words[0]} in
            @*) lists[${words[0]}]+=$expanded ;;
            paths) paths_of[${all_steps[-1]}]+=$expanded ;;
            needs) needs_of[${all_steps[-1]}]+=$expanded ;;
            *) add_step "${words[@]}" ;;
        esac
    done < <(grep -vE '^\s*(#|$)' tests/tiers)
}

# steps_of TIER...
steps_of() {
    local step
    for step in "${all_steps[@]}"; do
        if [[ " $* " == *" ${tier_of[$step]} "* ]]; then echo "$step"; fi
    done
}

# scenarios_of STEP
scenarios_of() {
    if [[ ${command_of[$1]} =~ eng/vm-scenario\ ([^ ]+) ]]; then echo "${BASH_REMATCH[1]//,/ }"; fi
}

# needs_of_scenario NAME: prints what the first step that runs it needs.
needs_of_scenario() {
    local step
    for step in "${all_steps[@]}"; do
        if [[ " $(scenarios_of "$step") " == *" $1 "* ]]; then
            echo "${needs_of[$step]}"
            return
        fi
    done
}

# install_packages NEEDS: installs the missing Debian packages among the words of a "needs" line.
install_packages() {
    local needs need packages=() had_prometheus=yes
    read -r -a needs <<<"$1"
    for need in "${needs[@]}"; do
        if [[ $need == *:* ]]; then packages+=("$need"); fi
    done
    prereq_present promtool || had_prometheus=no
    need_packages "${packages[@]}"
    if [[ $had_prometheus == no ]] && prereq_present promtool; then
        # Debian starts it on all addresses; the tests run their own.
        systemctl disable --now prometheus >/dev/null 2>&1 || true
    fi
}
