// The table `redis`, for running scripts and for libraries that are loading.
#include "internal.h"

static int push_error(lua_State *L, const char *reason) {
    lua_pushfstring(L, "ERR %s", reason);
    script_wrap(L, "err");
    return 1;
}

static int raise_error(lua_State *L, const char *reason) {
    push_error(L, reason);
    return lua_error(L);
}

/// Appends a word of a request to the scratch buffer, after its length as a varint.
static void put_word(lua_State *L, kv_lua *vm, kv_lua_text word) {
    if (word.count >= 256) script_spend(L, (int64_t)(word.count >> 8));
    size_t rest = word.count;
    for (; rest >= 0x80; rest >>= 7) *script_extend(L, &vm->scratch, 1) = (char)(rest | 0x80);
    char *end = script_extend(L, &vm->scratch, 1 + word.count);
    *end = (char)rest;
    memcpy(end + 1, word.start, word.count);
}

/// Sends the values from `first` on to the host, pushes the reply, and returns false for an error.
static bool ask(lua_State *L, kv_lua_ask request, int first) {
    kv_lua *vm = script_vm(L);
    int count = lua_gettop(L) - first + 1;
    if (count <= 0) return !push_error(L, "Please specify at least one argument for this redis lib call");
    if (!script_count(vm, count)) script_stop(L, vm->run.stop);
    vm->scratch.count = vm->sizes.count = 0;
    size_t *sizes = (size_t *)script_extend(L, &vm->sizes, (size_t)count * sizeof(size_t));
    for (int i = 0; i < count; i++) {
        char digits[script_number_bytes_max];
        kv_lua_text word;
        int type = lua_type(L, first + i);
        if (type == LUA_TNUMBER) {
            word = script_write_number(digits, lua_tonumber(L, first + i));
        } else if (type == LUA_TSTRING) {
            word.start = lua_tolstring(L, first + i, &word.count);
        } else {
            return !push_error(L, "Lua redis lib command arguments must be strings or integers");
        }
        put_word(L, vm, word);
        sizes[i] = word.count;
    }
    // A command may have as many arguments as the stack can hold, so the reply needs their room.
    lua_settop(L, first - 1);
    const kv_lua_job *job = vm->run.job;
    kv_lua_words words = {{vm->scratch.bytes, vm->scratch.count}, sizes, (size_t)count};
    kv_lua_answer answer = job->host(job->context, request, words, vm->run.is_resp3);
    if (!answer.text.start) script_stop(L, kv_lua_end_interrupted);
    if (!script_count(vm, answer.steps)) script_stop(L, vm->run.stop);
    return script_push_reply(L, &answer);
}

static int call(lua_State *L) { return ask(L, kv_lua_ask_command, 1) ? 1 : lua_error(L); }

static int protected_call(lua_State *L) {
    ask(L, kv_lua_ask_command, 1);
    return 1;
}

static int check_permission(lua_State *L) {
    if (!ask(L, kv_lua_ask_permission, 1)) return lua_error(L);
    lua_pushboolean(L, lua_tonumber(L, -1) != 0);
    return 1;
}

static int digest(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "wrong number of arguments");
    if (!lua_tostring(L, 1)) lua_pushliteral(L, "");
    ask(L, kv_lua_ask_digest, lua_gettop(L));
    return 1;
}

static int write_log(lua_State *L) {
    if (lua_gettop(L) < 2) return raise_error(L, "redis.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1)) return raise_error(L, "First argument must be a number (log level).");
    if (!(lua_tonumber(L, 1) >= 0 && lua_tonumber(L, 1) <= 3)) return raise_error(L, "Invalid debug level.");
    for (int i = 2; i <= lua_gettop(L); i++) {
        if (lua_tostring(L, i)) continue;
        lua_pushliteral(L, "");
        lua_replace(L, i);
    }
    ask(L, kv_lua_ask_log, 2);
    return 0;
}

static bool has_one_string(lua_State *L) { return lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING; }

static int error_reply(lua_State *L) {
    if (!has_one_string(L)) return push_error(L, "wrong number or type of arguments");
    const char *line = lua_tostring(L, 1);
    if (*line == '-') line++;
    // A single word is a message without a code.
    if (!strchr(line, ' ')) return push_error(L, line);
    lua_pushstring(L, line);
    script_wrap(L, "err");
    return 1;
}

static int status_reply(lua_State *L) {
    if (!has_one_string(L)) return push_error(L, "wrong number or type of arguments");
    script_wrap(L, "ok");
    return 1;
}

static int set_protocol(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "redis.setresp() requires one argument.");
    double version = lua_tonumber(L, 1);
    if (version != 2 && version != 3) return raise_error(L, "RESP version must be 2 or 3.");
    script_vm(L)->run.is_resp3 = version == 3;
    return 0;
}

/// Only checks its argument, because replicas get all writes of a script.
static int set_replication(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "redis.set_repl() requires one argument.");
    if (lua_isnumber(L, 1) && lua_tonumber(L, 1) >= 0 && lua_tonumber(L, 1) <= 3) return 0;
    return raise_error(L, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}

static int return_true(lua_State *L) {
    lua_pushboolean(L, true);
    return 1;
}

static int return_false(lua_State *L) {
    lua_pushboolean(L, false);
    return 1;
}

static int return_nothing(lua_State *L) {
    (void)L;
    return 0;
}

// MARK: Registering functions

/// The places of the arguments of `register_function`, once they are unpacked.
enum { name_index = 1, callback_index, description_index, flags_index };

/// Replaces the table of named arguments with its four values.
static void unpack_named(lua_State *L) {
    static const struct {
        const char *name;
        int type;
        const char *complaint;
    } fields[] = {
        {"function_name", LUA_TSTRING, "function_name argument given to redis.register_function must be a string"},
        {"callback", LUA_TFUNCTION, "callback argument given to redis.register_function must be a function"},
        {"description", LUA_TSTRING, "description argument given to redis.register_function must be a string"},
        {"flags", LUA_TTABLE, "flags argument to redis.register_function must be a table representing function flags"},
    };
    if (!lua_istable(L, 1)) {
        raise_error(L, "calling redis.register_function with a single argument is only applicable to Lua table");
    }
    lua_settop(L, 1 + flags_index);
    for (lua_pushnil(L); lua_next(L, 1);) {
        const char *name = lua_type(L, -2) == LUA_TSTRING ? lua_tostring(L, -2) : "";
        int field = 0;
        while (field < flags_index && strcmp(name, fields[field].name) != 0) field++;
        if (field == flags_index) raise_error(L, "unknown argument given to redis.register_function");
        if (lua_type(L, -1) != fields[field].type) raise_error(L, fields[field].complaint);
        lua_replace(L, 2 + field);
    }
    lua_remove(L, 1);
    if (lua_isnil(L, name_index)) raise_error(L, "redis.register_function must get a function name argument");
    if (lua_isnil(L, callback_index)) raise_error(L, "redis.register_function must get a callback argument");
}

static void report_function(lua_State *L) {
    lua_pushvalue(L, name_index);
    if (lua_isnil(L, description_index)) lua_pushliteral(L, ""); else lua_pushvalue(L, description_index);
    for (int i = 1; lua_istable(L, flags_index) && i <= (int)lua_objlen(L, flags_index); i++) {
        luaL_checkstack(L, 4, "too many flags");
        lua_rawgeti(L, flags_index, i);
        if (lua_type(L, -1) != LUA_TSTRING) raise_error(L, "unknown flag given");
    }
    if (!ask(L, kv_lua_ask_register, flags_index + 1)) lua_error(L);
}

static int register_function(lua_State *L) {
    script_run *run = &script_vm(L)->run;
    int count = lua_gettop(L);
    if (!run->is_loading_library) {
        return raise_error(L, "redis.register_function can only be called on FUNCTION LOAD command");
    }
    if (count < 1 || count > 2) return raise_error(L, "wrong number of arguments to redis.register_function");
    if (count == 1) unpack_named(L);
    lua_settop(L, flags_index);
    if (!lua_tostring(L, name_index)) {
        return raise_error(L, "first argument to redis.register_function must be a string");
    }
    if (!lua_isfunction(L, callback_index)) {
        return raise_error(L, "second argument to redis.register_function must be a function");
    }
    if (run->job->task == kv_lua_task_register) report_function(L);
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_functions);
    lua_pushvalue(L, name_index);
    lua_pushvalue(L, callback_index);
    lua_rawset(L, -3);
    return 0;
}

// MARK: The tables

static void set_number(lua_State *L, const char *name, int number) {
    lua_pushinteger(L, number);
    lua_setfield(L, -2, name);
}

static void open_common(lua_State *L) {
    kv_lua *vm = script_vm(L);
    lua_pushcfunction(L, write_log);
    lua_setfield(L, -2, "log");
    const char *const levels[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"};
    for (int level = 0; level < 4; level++) set_number(L, levels[level], level);
    lua_pushstring(L, vm->version);
    lua_setfield(L, -2, "REDIS_VERSION");
    set_number(L, "REDIS_VERSION_NUM", vm->version_number);
}

void script_open_library_redis(lua_State *L) {
    open_common(L);
    lua_pushcfunction(L, register_function);
    lua_setfield(L, -2, "register_function");
    script_make_strict(L);
}

void script_open_redis(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"acl_check_cmd", check_permission},
        {"breakpoint", return_false},
        {"call", call},
        {"debug", return_nothing},
        {"error_reply", error_reply},
        {"pcall", protected_call},
        {"replicate_commands", return_true},
        {"set_repl", set_replication},
        {"setresp", set_protocol},
        {"sha1hex", digest},
        {"status_reply", status_reply},
        {NULL, NULL},
    };
    open_common(L);
    luaL_register(L, NULL, functions);
    const char *const targets[] = {"REPL_NONE", "REPL_AOF", "REPL_REPLICA", "REPL_ALL"};
    for (int flags = 0; flags < 4; flags++) set_number(L, targets[flags], flags);
    set_number(L, "REPL_SLAVE", 2);
}
