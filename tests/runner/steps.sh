# Runs the steps of tests/run, counts their tests, and prints the summary.

# The status of a step that lacks a tool. Its last line of output says which.
readonly SKIPPED=77
passed=0 failed=0 skipped=0 failures='' skips=''
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

# step NAME COMMAND..: runs the command in a subshell. A step that reports no numbers of tests counts as one test.
step() {
    local name=$1 start=$SECONDS log=$logs/step status result good bad omitted
    shift
    printf '\n==== %s\n' "$name"
    "$@" 2>&1 | tee "$log"
    status=${PIPESTATUS[0]}
    read -r good bad omitted < <(awk -f tests/runner/counts.awk "$log")
    if [ "$status" = 0 ]; then
        result=ok good=$((good > 0 ? good : 1)) bad=0
        [ "$omitted" = 0 ] || skips+="skipped: $name: $omitted tests of tests/suite/skips.tsv"$'\n'
    elif [ "$status" = "$SKIPPED" ]; then
        result=skipped omitted=1
        skips+="skipped: $name: $(tail -n 1 "$log")"$'\n'
    else
        result="FAILED (status $status)" bad=$((bad > 0 ? bad : 1))
        failures+="failed: $name (status $status)"$'\n'"$(awk -f tests/runner/failures.awk "$log")"$'\n'
    fi
    passed=$((passed + good)) failed=$((failed + bad)) skipped=$((skipped + omitted))
    printf -- '---- %s: %s, %d s\n' "$name" "$result" $((SECONDS - start))
    return "$status"
}

# skip REASON: ends the current step as skipped.
skip() {
    echo "$1"
    exit "$SKIPPED"
}

# Repeats all failures, because a CI service may keep only the end of the output.
finish() {
    printf '\n==== summary after %d min %d s%s\n' $((SECONDS / 60)) $((SECONDS % 60)) "${SEED:+, with SEED=$SEED}"
    printf '%s' "$skips" "$failures"
    echo "$passed passed, $failed failed, $skipped skipped"
    [ "$failed" = 0 ]
}
