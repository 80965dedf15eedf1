# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that source this file use its lists of inputs.
# Runs and records the steps of tools/gate and of the campaigns. Each sources this file, defines the function `steps`, and
# calls `main`.

jobs=$(getconf _NPROCESSORS_ONLN 2>/dev/null || echo 2)
release_before=$(<Tests/Releases/newest)

# MARK: Inputs
# A step is `step GROUP NAME "INPUTS" COMMAND…`. The inputs are the files on which its result depends: Git pathspecs, and
# @TARGET for the sources of a target of Package.swift and of all targets that it depends on.

build='Package.swift :!*.docc/* tools/lib/build* tools/lib/swift-frontend'
# For steps that do not test the clients which `holdfast client` generates.
no_clients=':!Sources/*/TypedClients/Runtime/*'
simulator="$build @SimulatorRuns"
binary="$build @HoldfastBinary"
server="$binary $no_clients"
lifetime="$binary @Bank @BankBefore Tests/Releases/newest tools/harness tools/system/lifetime"
product="$build Migrations Sources Tests/Releases/newest"
tests="$product $no_clients Tests tools/lib/run-tests tools/lib/suites.sh"
packaging="clients/python clients/typescript deploy docs *.md LICENSE tools/release tools/lib tools/system/deploy"
monitoring="$server @HoldfastExamples deploy docs/operate/deploy.md tools/release tools/lib tools/system/deploy tools/system/monitor-drill"

# MARK: Shared commands
# All commands find the step's name in `name`, and its first seed in `seed`.

# in_clone COMMAND…: in a new clone with the changes that are not committed yet.
in_clone() {
    rm -rf "$state/clone"
    git clone --quiet . "$state/clone"
    git diff HEAD --binary | git -C "$state/clone" apply --allow-empty
    (cd "$state/clone" && PATH=$PATH:$OLDPWD/.build/python/bin "$@")
    rm -rf "$state/clone"
}

# with_tests COMMAND…: names the binaries of tools/test --rest to a script that would build its own.
with_tests() {
    local programs=$PWD/.build/optimized/debug
    tools/lib/build-tests --optimized
    HOLDFAST_PROGRAM=$programs/holdfast HOLDFAST_APPLICATION=$programs/holdfast-examples "$@"
}

# with_release COMMAND…: the same with the release's programs.
with_release() {
    local programs
    programs=$(tools/lib/build-release holdfast holdfast-examples)
    HOLDFAST=$programs/holdfast HOLDFAST_PROGRAM=$programs/holdfast HOLDFAST_APPLICATION=$programs/holdfast-examples "$@"
}

# simulations ARGUMENT…: the first seed is the last argument.
simulations() {
    local programs
    programs=$(tools/lib/build-release SimulatorRuns)
    "$programs/SimulatorRuns" "$@" "$seed"
}

# lives COUNT [OPTION…]
lives() {
    local programs earlier
    programs=$(tools/lib/build-release holdfast BankBefore Bank)
    earlier=$(tools/lib/build-release --of "$release_before" BankBefore Bank)
    HOLDFAST_PROGRAMS=$programs tools/system/lifetime/run "$seed-$((seed + $1 - 1))" "${@:2}" --jobs "$jobs" --earlier "$earlier"
}

# count KEY REPORT…: the sum of a figure in reports of crash tests.
count() {
    # The percentages of the service that was left also have the faults' names as keys.
    cat "${@:2}" </dev/null 2>/dev/null | sed 's/"percentByFault":{[^}]*}//' |
        grep -oE "\"$1\":[0-9]+" | cut -d: -f2 | awk '{ sum += $1 } END { print sum + 0 }' || true
}

# missing KEY=WANTED…: how many faults this step's rounds still lack.
missing() {
    local wanted lack sum=0
    for wanted; do
        lack=$((${wanted#*=} - $(count "${wanted%=*}" "$state/$name".round-*.json)))
        [ $lack -le 0 ] || sum=$((sum + lack))
    done
    echo $sum
}

# rounds FAULTS KEY=WANTED…: crash tests with one seed after the other, until each fault has struck often enough.
rounds() {
    local programs round=$seed lack fruitless=0
    programs=$(tools/lib/build-release holdfast)
    # A copy, as a build may replace the program meanwhile.
    install "$programs/holdfast" "$state/$name.program"
    while lack=$(missing "${@:2}") && [ "$lack" -gt 0 ]; do
        echo "$lack faults to go; round with seed $round"
        "$state/$name.program" crash-test --seconds $((size < 50 ? 45 : 90)) --faults "$1" --seed "$round" --pace 4 --json |
            tee "$state/$name.round-$round.json"
        [ "$(missing "${@:2}")" -lt "$lack" ] && fruitless=0 || fruitless=$((fruitless + 1))
        [ $fruitless -lt 5 ] || { echo "Five rounds in a row had none of them: this machine may not allow a fault." && return 1; }
        round=$((round + 1))
    done
    rm "$state/$name.program"
}

# MARK: Running and recording
# A step's record is one line: passed or FAILED, the hash of its inputs, its seed, and a text.
# Its waiver is another file, with the hash of the inputs for which it holds, and a text.

say() { printf '%s %s\n' "$(date +%H:%M:%S)" "$*"; }

# sized COUNT: that count at the chosen size, rounded up.
sized() { echo $((($1 * size + 99) / 100)); }

# step GROUP NAME INPUTS COMMAND…: does with a chosen step what `action` says.
step() {
    local group=$1 name=$2 inputs=$3 outcome='' hash='' seed='' text='' waived_hash='' waiver=''
    shift 3
    [ ${#chosen[@]} -eq 0 ] || [[ " ${chosen[*]} " == *" $group "* || " ${chosen[*]} " == *" $name "* ]] || return 0
    [ ! -f "$state/$name.record" ] || read -r outcome hash seed text <"$state/$name.record"
    [ ! -f "$state/$name.waiver" ] || read -r waived_hash waiver <"$state/$name.waiver"
    "$action" "$@"
}

input_files() {
    local words word line paths patterns=()
    read -ra words <<<"$inputs"
    for word in "${words[@]}"; do
        [[ $word == @* ]] || { patterns+=("$word") && continue; }
        line=$(grep "^${word#@} " <<<"$target_paths") || refuse "Package.swift has no target ${word#@}; correct the inputs of $name."
        read -ra paths <<<"${line#* }"
        patterns+=("${paths[@]}")
    done
    git ls-files --cached --others --exclude-standard -- "${patterns[@]}" | sort -u
}

# The hash of a step's command, the compiler, the dependencies, and the names and contents of its inputs, committed or not.
hash_of() {
    local files
    files=$(input_files) || exit
    {
        printf '%s\n' "$*" "$compiler" "$files"
        grep -s '"revision"' Package.resolved || true
        declare -f "$1" || true
        # A deleted file has no content, and a link to a folder none of its own.
        xargs -d '\n' sha256sum <<<"$files" 2>/dev/null || true
    } | sha256sum | cut -c 1-16
}

run() {
    local begin=$SECONDS log=$state/$name.log current status
    current=$(hash_of "$@")
    [[ -n $again || $outcome:$hash != "passed:$current" && $waived_hash != "$current" ]] || return 0
    # A new seed must not make a failure go away.
    if [ -n "$given_seed" ] || [ "$outcome" != FAILED ]; then seed=${given_seed:-$new_seed}; fi
    rm -rf "${state:?}/$name".*
    say "$name, from seed $seed: $*"
    echo "FAILED $current $seed by an interruption" >"$state/$name.record"
    # Not as a condition, in which bash would ignore the failures within a function.
    set +e
    (set -e; "$@") >"$log" 2>&1 </dev/null
    status=$?
    set -e
    # CI and the steps `full-sets` and `archive-drill` run these.
    grep -aE '^skipped |(Test|Suite|Step) .* skipped(:|\.$)' "$log" |
        grep -vE 'needs HOLDFAST_LONG|run by tools/system/archive-drill' | sort -u >"$state/$name.skipped" || true
    outcome=passed text="in $((SECONDS - begin)) s at $(git describe --always --dirty --abbrev=8)"
    if [ $status -ne 0 ]; then
        outcome=FAILED text="with exit code $status $text"
        { grep -a -m 20 -A 4 '✘' "$log" || true; tail -n 15 "$log"; } | cut -c 1-2000 >&2
    elif [ -s "$state/$name.skipped" ]; then
        outcome=FAILED text="by skipping tests $text"
    fi
    echo "$outcome $current $seed $text" >"$state/$name.record"
    say "$name: $outcome $text; see ${log#"$PWD/"}"
}

waive() {
    local current
    current=$(hash_of "$@")
    echo "$current on $(date +%F) at $(git describe --always --dirty --abbrev=8): ${reason//$'\n'/ }" >"$state/$name.waiver"
}

show() {
    local result="$outcome $text, from seed $seed" current
    current=$(hash_of "$@")
    if [ -z "$outcome" ]; then
        result='not run'
    elif [ "$hash" != "$current" ]; then
        result="out of date; with other inputs it $result"
    fi
    if [[ $result != passed* && $waived_hash == "$current" ]]; then
        result="WAIVED $waiver ($result)"
        waived=$((waived + 1))
    elif [[ $result != passed* ]]; then
        [ -z "$waived_hash" ] || result+='; its waiver was for other inputs'
        open=$((open + 1))
    fi
    printf '%-14s %-18s %s  %s\n' "$group" "$name" "${current:0:8}" "$result"
    [ ! -f "$state/$name.skipped" ] || sed 's/^/    /' "$state/$name.skipped"
}

# MARK: The command line

refuse() { echo "$1" >&2 && exit 64; }
names() { printf '%s\n' "$group" "$name"; }
print_inputs() { echo "$inputs"; }

check_waiver() {
    [[ " ${chosen[*]} " == *" $name "* ]] || refuse "--waive needs the name of each step; nothing was recorded."
}

# Prints the comment at the top of the calling script, and the options.
usage() {
    sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$script"
    cat <<'END'

  --again          also repeats steps that have passed
  --list           runs nothing, and shows the hash of each step's inputs, and its result or waiver
  --waive REASON   runs nothing, and accepts the named steps until their inputs change again
  --seed N         the first seed; default: a new one, or for a step that has failed the one it failed with
  --size PERCENT   of the usual number of seeds, faults and seconds: 500 for a night, 5 to try a step. A release needs 100

.build/long has each step's log and result, and the reports of the crash tests. The exit code, also with --list, is 0 only if
each step has passed with the present inputs and has skipped no test, or is waived.
END
}

# main SCRIPT COMMAND ARGUMENT…: COMMAND is what a person types to run SCRIPT.
main() {
    local script=$1 command=$2
    shift 2
    state='' again='' is_list='' given_seed='' size=100 action='' reason='' target_paths='' chosen=()
    known=$(action=names steps)
    while [ $# -gt 0 ]; do
        case $1 in
        --again) again=1 ;;
        --list) is_list=1 ;;
        --waive)
            if [[ ! ${2:-} =~ [^[:space:]] || $2 == --* ]] || grep -qxF -- "$2" <<<"$known"; then
                refuse "--waive needs a reason, as in: --waive 'only a comment has changed' simulate"
            fi
            reason=$2
            shift
            ;;
        --seed | --size)
            [[ ${2:-} =~ ^[1-9][0-9]{0,8}$ ]] || refuse "$1 needs a number from 1 to 999999999."
            if [ "$1" = --seed ]; then given_seed=$2; else size=$2; fi
            shift
            ;;
        --help) usage && exit ;;
        *)
            grep -qxF -- "$1" <<<"$known" || refuse "There is no option or step $1; $command --list shows the steps."
            chosen+=("$1")
            ;;
        esac
        shift
    done
    [[ $command = tools/gate || -n $is_list || ${#chosen[@]} -gt 0 ]] || refuse "Name a campaign; tools/test --campaign --list shows them."
    [ -z "$reason" ] || action=check_waiver steps
    new_seed=$((RANDOM * 30000 + RANDOM + 1))
    compiler=$(swift --version 2>&1)

    # Each size has its own results, so that a smaller run cannot replace a failure.
    state=$PWD/.build/long/size-$size
    mkdir -p "$state"
    [ -n "$is_list$reason" ] || { tools/prepare --all && swift package --scratch-path .build/test resolve; } || exit
    [[ $(action=print_inputs steps) != *@* ]] || target_paths=$(tools/lib/target-paths)
    if [ -n "$reason" ]; then
        action=waive steps
    elif [ -z "$is_list" ]; then
        action=run steps
    fi
    open=0 waived=0
    action=show steps
    if compgen -G "$state/*.round-*.json" >/dev/null; then
        printf '\n%s rounds of crash tests:\n' "$(compgen -G "$state/*.round-*.json" | wc -l)"
        for key in kill killall terminate point pause cut netns delay full old twice reader locker clock gone trap loop made refused verified harmless \
            operations incrementsAcknowledged readsAnswered resent entriesCompared entitiesJudged; do
            echo "  $key: $(count "$key" "$state"/*.round-*.json)"
        done
    fi
    [ $open -eq 0 ] || { say "Steps that have not passed with the present inputs: $open." && exit 1; }
    [ $waived -eq 0 ] || { say "${chosen[*]:-Every step}: passed or waived. Waived steps: $waived." && exit; }
    say "${chosen[*]:-Every step}: passed."
}
