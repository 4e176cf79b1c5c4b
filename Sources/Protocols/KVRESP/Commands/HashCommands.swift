import KVRequests

extension CommandGroup {
    /// Commands on hashes.
    static let hash = CommandGroup("hash", category: .hash, commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command(.hset, "Sets fields, and returns how many are new."),
    Command(.hsetnx, "Sets a field if it is absent."),
    Command(.hmset, "Sets fields."),
    Command(.hget, "Reads a field."),
    Command(.hmget, "Reads several fields."),
    Command(.hgetall, "Reads all fields with their values."),
    Command(.hkeys, "Lists all fields."),
    Command(.hvals, "Lists all values."),
    Command(.hlen, "Counts the fields."),
    Command(.hexists, "Tests whether a field exists."),
    Command(.hstrlen, "Returns the length of a field's value."),
    Command(.hdel, "Removes fields."),
    Command(.hincrby, "Adds to the number in a field."),
    Command(.hincrbyfloat, "Adds a decimal number to a field, using exact arithmetic."),
    Command(.hscan, "Goes through the fields page by page."),
    Command(.hrandfield, "Returns random fields."),
    Command(.hexpire, "Sets the time to live of fields in seconds."),
    Command(.hpexpire, "Sets the time to live of fields in milliseconds."),
    Command(.hexpireat, "Sets the expiry of fields as Unix time in seconds."),
    Command(.hpexpireat, "Sets the expiry of fields as Unix time in milliseconds."),
    Command(.hpersist, "Removes the expiry of fields."),
    Command(.hpexpiretime, "Returns when fields expire in milliseconds since 1970."),
    Command(
        .hpexpiretime,
        named: "hexpiretime",
        shape: .expiryInSeconds,
        "Returns when fields expire in seconds since 1970."
    ),
    Command(.hpexpiretime, named: "httl", shape: .secondsToLive, "Returns the seconds until fields expire."),
    Command(.hpexpiretime, named: "hpttl", shape: .millisecondsToLive, "Returns the milliseconds until fields expire."),
]

private let refusals: [RefusedCommands] = [
    RefusedCommands("hgetdel hgetex hsetex", "it is newer than Redis 7.4: use MULTI with HMGET, HSET, HDEL or HEXPIRE")
]
