#include "CCallgrind.h"

// The package must also build without valgrind. scripts/bench-guard reports a program that was built so.
#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_STOP_INSTRUMENTATION
#endif

void kv_callgrind_start(void) { CALLGRIND_START_INSTRUMENTATION; }

void kv_callgrind_stop(void) { CALLGRIND_STOP_INSTRUMENTATION; }
