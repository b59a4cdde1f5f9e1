/* Notices writes to the objects that a library has created while it was loaded; see src/variables.rs. */

/* The first field of the allocator's state. */
struct variable_watch {
    _Bool is_marking;
    _Bool has_changed;
};

/* The collector neither uses nor clears this bit of `marked`. */
#define LIBRARY_BIT 7

#define watch_of(L) ((struct variable_watch *)G(L)->ud)
#define library_mark(L) (watch_of(L)->is_marking << LIBRARY_BIT)
#define note_write(L, object) \
    { if (__builtin_expect(testbit(obj2gco(object)->gch.marked, LIBRARY_BIT), 0)) watch_of(L)->has_changed = 1; }
