/* Shortcuts of the interpreter for fields and elements that exist. Lua's own code has all other cases, and all errors. */

/* The slot of a field, or of a number in the array part. NULL or a nil value if the key is not found this way. */
static inline __attribute__((always_inline)) TValue *quick_slot(Table *table, const TValue *key) {
    if (ttisstring(key)) return (TValue *)luaH_getstr(table, rawtsvalue(key));
    if (!ttisnumber(key) || !(nvalue(key) >= 1 && nvalue(key) <= table->sizearray)) return NULL;
    int index = (int)nvalue(key);
    return index == nvalue(key) ? &table->array[index - 1] : NULL;
}

/* As `quick_slot`, but also searches a table that `__index` names, because scripts reach all globals and libraries that way. */
static inline __attribute__((always_inline)) const TValue *quick_value(lua_State *L, Table *table, const TValue *key) {
    const TValue *slot = quick_slot(table, key);
    if (ttisstring(key) && ttisnil(slot) && table->metatable) {
        const TValue *behind = luaH_getstr(table->metatable, G(L)->tmname[TM_INDEX]);
        if (ttistable(behind)) return luaH_getstr(hvalue(behind), rawtsvalue(key));
    }
    return slot;
}

#define read_table(object, key) { \
    const TValue *slot = ttistable(object) ? quick_value(L, hvalue(object), key) : NULL; \
    if (slot && !ttisnil(slot)) { setobj2s(L, ra, slot); } \
    else Protect(luaV_gettable(L, object, key, ra)); \
}

/* An absent element has a slot, too, but `__newindex` may want its write. */
#define write_table(key, written) { \
    TValue *slot = ttistable(ra) ? quick_slot(hvalue(ra), key) : NULL; \
    if (slot && (!ttisnil(slot) || (ttisnumber(key) && !hvalue(ra)->metatable))) { \
        note_write(L, hvalue(ra)); \
        setobj2t(L, slot, written); \
        luaC_barriert(L, hvalue(ra), written); \
    } \
    else Protect(luaV_settable(L, ra, key, written)); \
}
