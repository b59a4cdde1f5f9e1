# Prints the numbers of passed, failed and skipped tests in the output of a step.

function count(word) {
    return match($0, "[0-9]+ " word) ? substr($0, RSTART, RLENGTH) + 0 : 0
}

# cargo test and nextest. The tests that they ignore or skip belong to other steps.
/^test result: / || /^ +Summary \[/ {
    passed += count("passed")
    failed += count("failed") + count("timed out")
}

# tests/suite/run.py
/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { passed += $1; failed += $3; skipped += $5 }

END { print passed + 0, failed + 0, skipped + 0 }
