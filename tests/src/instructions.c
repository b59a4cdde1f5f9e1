/* A tool for valgrind that only counts instructions, many times faster than callgrind.
 * instructions.rs builds it. It logs the address of its counter, which the program can read. */

#include "pub_tool_basics.h"
#include "pub_tool_libcprint.h"
#include "pub_tool_tooliface.h"

static ULong instructions;

/* Counts a block as a whole, even if it is left early. That suffices to compare two runs. */
static IRSB *instrument(VgCallbackClosure *closure, IRSB *in, const VexGuestLayout *layout,
                        const VexGuestExtents *extents, const VexArchInfo *host, IRType guest_word,
                        IRType host_word) {
    ULong count = 0;
    for (Int at = 0; at < in->stmts_used; at++) count += in->stmts[at]->tag == Ist_IMark;
    IRSB *out = deepCopyIRSBExceptStmts(in);
    IRExpr *counter = mkIRExpr_HWord((HWord)&instructions);
    IRTemp old = newIRTemp(out->tyenv, Ity_I64), new = newIRTemp(out->tyenv, Ity_I64);
    IRExpr *sum = IRExpr_Binop(Iop_Add64, IRExpr_RdTmp(old), IRExpr_Const(IRConst_U64(count)));
    addStmtToIRSB(out, IRStmt_WrTmp(old, IRExpr_Load(Iend_LE, Ity_I64, counter)));
    addStmtToIRSB(out, IRStmt_WrTmp(new, sum));
    addStmtToIRSB(out, IRStmt_Store(Iend_LE, counter, IRExpr_RdTmp(new)));
    for (Int at = 0; at < in->stmts_used; at++) addStmtToIRSB(out, in->stmts[at]);
    return out;
}

static void after_options(void) { VG_(printf)("counter %lu\n", (HWord)&instructions); }

static void at_exit(Int status) {}

static void before_options(void) {
    VG_(details_name)("count");
    VG_(details_description)("counts instructions");
    VG_(details_copyright_author)("Part of Darter's tests");
    VG_(details_bug_reports_to)("Darter's developers");
    VG_(basic_tool_funcs)(after_options, instrument, at_exit);
}

VG_DETERMINE_INTERFACE_VERSION(before_options)
