#pragma once
#include <stddef.h>

/// A file of the folder Page, as the compiler embedded it.
typedef struct {
    const char *_Nonnull name;
    const unsigned char *_Nonnull bytes;
    size_t count;
} kv_console_file;

/// The file at this position; NULL after the last one.
const kv_console_file *_Nullable kv_console_file_at(size_t index);
