# shellcheck shell=bash
# Judges and measures the steps of tools/test, tools/gate and .ci/run. STEP_TIMES names the file that collects their times.

# skipped_tests LOG…: prints what tools/system/edges, Swift Testing, a script or pytest has skipped; fails if there is nothing.
# The gate's steps long-tests and archive-drill run the two kinds of tests that are excepted.
skipped_tests() {
    grep -ahE '^skipped |(Test|Suite|Step) .* skipped(:|\.$)|^[= ]*([0-9]+ [a-z]+, )*[1-9][0-9]* skipped\b' "$@" |
        grep -avE 'needs HOLDFAST_LONG|run by tools/system/archive-drill'
}

# timed NAME COMMAND…
timed() {
    local TIMEFORMAT="$1 %0R %U %S"
    # In a subshell, or the time of jobs that end meanwhile would count too. A step that fails gets its line as well.
    ({ time "${@:2}" 2>&3 3>&-; } 3>&2 2>>"$STEP_TIMES" || exit)
}

# A step above its budget is marked but does not fail, as another machine has other times.
show_times() {
    awk -v wall="$SECONDS" '
        BEGIN { row = "%-20s %6s %10s %7s%s\n"; printf "\n" row, "step, in seconds", "wall", "CPU", "budget", "" }
        NR == FNR { budgets[$1] = $2; next }
        NF == 4 {
            used = int($3 + $4 + 0.5)
            budget = $1 in budgets ? budgets[$1] : budgets["other"]
            sum += used
            printf row, $1, $2, used, budget, (used > budget ? "  over budget" : "")
        }
        END { printf row, "all", wall, sum, "", "" }' tools/lib/budgets.txt "$STEP_TIMES"
}
