/* Shortcuts for the conversions between numbers and strings. Scripts convert counters, ids and times all the time, and `strtod` and
   `sprintf` take as long as a command. The results are the same. */

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* As `strtod`. A decimal of at most 15 digits is the quotient of two exact numbers, so the division rounds it correctly. */
static double parse_decimal(const char *text, char **end) {
    const char *at = text + (*text == '-');
    long long whole = 0, divisor = 1;
    int digits = 0;
    for (; digits < 15 && *at >= '0' && *at <= '9'; digits++) whole = 10 * whole + (*at++ - '0');
    if (*at == '.') {
        for (at++; digits < 15 && *at >= '0' && *at <= '9'; digits++, divisor *= 10) whole = 10 * whole + (*at++ - '0');
    }
    if (digits == 0 || *at != 0) return strtod(text, end);
    *end = (char *)at;
    return (*text == '-' ? -(double)whole : (double)whole) / (double)divisor;
}

/* As `sprintf` with "%ld". */
static void write_integer(char *text, long number) {
    char digits[21], *first = &digits[20];
    unsigned long rest = number < 0 ? -(unsigned long)number : (unsigned long)number;
    *first = 0;
    do *--first = '0' + rest % 10; while (rest /= 10);
    if (number < 0) *text++ = '-';
    strcpy(text, first);
}

/* As `sprintf` with "%.14g", which writes the integers below 1e14 in full, and keeps the sign of -0. */
static void write_number(char *text, double number) {
    if (fabs(number) < 1e14 && number == (double)(long)number && (number != 0 || !signbit(number))) write_integer(text, (long)number);
    else sprintf(text, "%.14g", number);
}
