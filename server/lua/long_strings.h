/* The hash of Lua's long strings; see build.rs. */

#include <stdint.h>
#include <string.h>

static uint64_t hash_block(uint64_t state, const char *block) {
    uint64_t words[2];
    memcpy(words, block, sizeof words);
    unsigned __int128 product =
        (unsigned __int128)(words[0] ^ 0x9e3779b97f4a7c15) * (words[1] ^ 0xd6e8feb86659fd93 ^ state);
    return state + ((uint64_t)product ^ (uint64_t)(product >> 64));
}

/* The string has at least 16 bytes. Its last block may overlap the one before. */
static unsigned int hash_long_string(const char *bytes, size_t length) {
    uint64_t state = length;
    for (size_t at = 0; at + 16 < length; at += 16) {
        state = hash_block(state, bytes + at);
    }
    state = hash_block(state, bytes + length - 16);
    return state ^ state >> 32;
}
