# Prints the numbers of passed, failed and skipped tests in the output of a step.

function count(word) {
    return match($0, "[0-9]+ " word) ? substr($0, RSTART, RLENGTH) + 0 : 0
}

# cargo test and nextest. The tests that they ignore or skip belong to other steps.
/^test result: / || /^ +Summary \[/ {
    passed += count("passed")
    failed += count("failed") + count("timed out")
}

# Python's unittest. Each failed subtest counts as a failure, so there may be more failures than tests.
function outcomes(word) {
    return match($0, word "=[0-9]+") ? substr($0, RSTART + length(word) + 1) + 0 : 0
}
/^Ran [0-9]+ tests? in / { ran = $2 }
ran && /^(OK|FAILED)( \(.*\))?$/ {
    wrong = /^OK/ ? 0 : outcomes("failures") + outcomes("errors")
    rest = ran - wrong - outcomes("skipped")
    passed += rest > 0 ? rest : 0
    failed += wrong
    skipped += outcomes("skipped")
    ran = 0
}

# Node.js
/^ℹ pass [0-9]+$/ { passed += $3 }
/^ℹ (fail|cancelled) [0-9]+$/ { failed += $3 }
/^ℹ skipped [0-9]+$/ { skipped += $3 }

# Scripts without a framework print a line for each scenario.
/^ok +[^ ]/ { passed++ }

# tests/suite/run.py and tests/clients/redis_py
/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { passed += $1; failed += $3; skipped += $5 }

END { print passed + 0, failed + 0, skipped + 0 }
