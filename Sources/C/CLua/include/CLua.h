// Runs Lua 5.1 scripts in a sandbox, with bounds on steps, time and memory.
//
// Lua reports errors with longjmp, which must not cross a Swift frame. This interface therefore has no Lua values: words go
// in, and RESP comes out. The host's callback cannot reach the Lua state, so it always returns normally.
#ifndef CLUA_H
#define CLUA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// A Lua state with its compiled chunks; one thread at a time may use it.
typedef struct kv_lua kv_lua;

typedef struct {
    const char *start;
    size_t count;
} kv_lua_text;

/// Strings in the form of a request's arguments: each follows its length, which is a varint.
typedef struct {
    kv_lua_text encoded;
    const size_t *sizes;
    size_t count;
} kv_lua_words;

/// A script's request to its host.
typedef enum __attribute__((enum_extensibility(closed))) {
    /// Runs the command in the words.
    kv_lua_ask_command,
    /// Answers 1 if the user may run the command in the words, and 0 otherwise.
    kv_lua_ask_permission,
    /// Answers the SHA-1 digest of one word.
    kv_lua_ask_digest,
    /// Logs the words.
    kv_lua_ask_log,
    /// Registers a function: its name, its description, and then its flags.
    kv_lua_ask_register,
} kv_lua_ask;

/// How the host passes a reply.
typedef enum __attribute__((enum_extensibility(closed))) {
    /// The text is one value in RESP.
    kv_lua_form_resp,
    /// The text is the content of a bulk string.
    kv_lua_form_string,
    kv_lua_form_integer,
} kv_lua_form;

typedef struct {
    kv_lua_form form;
    /// Stays valid until the next request; a null `start` interrupts the script.
    kv_lua_text text;
    int64_t integer;
    /// The cost of the request.
    int64_t steps;
} kv_lua_answer;

typedef kv_lua_answer (*kv_lua_host)(void *context, kv_lua_ask ask, kv_lua_words words, bool is_resp3);

typedef enum __attribute__((enum_extensibility(closed))) {
    /// Only compiles the source.
    kv_lua_task_compile,
    /// Runs the source with the globals KEYS and ARGV.
    kv_lua_task_evaluate,
    /// Runs the source as a library, and reports its functions to the host.
    kv_lua_task_register,
    /// Runs the source as a library, and then calls one of its functions.
    kv_lua_task_call,
} kv_lua_task;

typedef struct {
    kv_lua_task task;
    /// Identifies the source among the compiled chunks.
    kv_lua_text digest;
    kv_lua_text source;
    /// The name of the source in error messages, with a leading `@`.
    const char *chunk_name;
    /// The name of the function to call.
    kv_lua_text function;
    /// The keys and then the arguments, each after its length as a varint. The host has checked the lengths.
    const char *words;
    size_t key_count;
    size_t argument_count;
    /// The protocol of the result.
    bool is_resp3;
    uint64_t seed;
    int64_t steps_max;
    int64_t nanoseconds_max;
    size_t bytes_max;
    size_t reply_bytes_max;
    kv_lua_host host;
    /// Asked every few milliseconds whether the script must be interrupted.
    bool (*is_cancelled)(void *context);
    void *context;
} kv_lua_job;

typedef enum __attribute__((enum_extensibility(closed))) {
    /// The text is the result in RESP.
    kv_lua_end_returned,
    /// The text says why the source does not compile.
    kv_lua_end_malformed,
    /// The text is an error that the script did not catch, beginning with its code.
    kv_lua_end_failed,
    kv_lua_end_interrupted,
    kv_lua_end_long_reply,
    // After these three the state must be closed.
    kv_lua_end_steps,
    kv_lua_end_time,
    kv_lua_end_memory,
} kv_lua_end;

typedef struct {
    kv_lua_end end;
    /// Valid until the state is used again.
    kv_lua_text text;
    /// The line at which the script stopped, or 0.
    int line;
} kv_lua_result;

/// Returns a new state, or null if memory is short; the version is the one of Redis that scripts see.
kv_lua *kv_lua_open(const char *version, int version_number);
void kv_lua_close(kv_lua *vm);
kv_lua_result kv_lua_run(kv_lua *vm, const kv_lua_job *job);
/// The memory that the state holds, including garbage.
size_t kv_lua_bytes(const kv_lua *vm);

#endif
