# shellcheck shell=bash
# Steps that take long and seldom find a fault are divided into shifts of about equal cost. A usual run takes one shift, by the
# hash of its commit, and `tests/run long` takes all.

readonly SHIFTS=4

# Sets SHIFT, unless the caller has.
choose_shift() {
    local commit
    commit=$(git rev-parse HEAD 2>/dev/null) || commit=0
    SHIFT=${SHIFT:-$((16#${commit:0:7} % SHIFTS + 1))}
    [[ $SHIFT = all || $SHIFT = [1-$SHIFTS] ]] || { echo "SHIFT must be 'all', or from 1 to $SHIFTS"; exit 2; }
    echo "SHIFT=$SHIFT"
}

# in_shift NUMBER COMMAND..: runs the command if that shift is due.
in_shift() {
    [[ $SHIFT != all && $SHIFT != "$1" ]] || "${@:2}"
}

# list_shifts COMMAND..: prints the steps that the command has in each shift, without running them.
list_shifts() (
    step() { echo "    shift $SHIFT: $1${DARTER_OPTIONS:+ ${DARTER_OPTIONS/$TMPDIR/DIR}}"; }
    task() { step "$1"; }
    script_steps() { for name; do step "$name"; done; }
    process_steps() { script_steps "${@/#/process: }"; }
    slow_rust_step() { script_steps "${@/#/test: }"; }
    for ((SHIFT = 1; SHIFT <= SHIFTS; SHIFT++)); do "$@"; done
)
