# Prints the name and the first lines of each failed test in the output of a step, or the end of the output if it names none.

function show(line) { print "    " substr(line, 1, 240) }

# Starts a failure, and shows this number of the following lines.
function failure(lines) {
    show($0)
    found = awaits_cause = 1
    left = lines
}

/^[ =-]*$/ { next }
{ last[++total % 12] = $0 }
/^ *(stack backtrace:|note: run with|failures:|Traceback |results: )/ { left = 0 }

# nextest, which names each failure twice
/^ +(FAIL|TIMEOUT|ABORT|SIG[A-Z]+)[A-Z +]* \[/ { if (!seen[$(NF - 1), $NF]++) failure(0); next }
# cargo test
/^---- .* stdout ----$/ { failure(0); next }
# The Redis suite, Python's unittest, Node.js, rustfmt and the compiler
/^(FAIL|ERROR): / || /^ *✖ / { if (!seen[$0]++) failure(4); next }
/^Diff in / { failure(0); next }
/^error(\[.*\])?: / && !/^error: (test (run )?failed|could not|[0-9]+ targets? failed)/ { failure(1); next }

awaits_cause && (/ panicked at / || /^[A-Za-z_.]*Error/) { awaits_cause = 0; left = 5 }
left > 0 { left--; show("  " $0) }

END { if (!found) for (at = total - 11; at <= total; at++) if (at > 0) show(last[at % 12]) }
