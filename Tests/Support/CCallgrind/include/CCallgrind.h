#pragma once

/// Tells callgrind to start counting. Does nothing outside of callgrind.
void kv_callgrind_start(void);

/// Tells callgrind to stop counting.
void kv_callgrind_stop(void);
