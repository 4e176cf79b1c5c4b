import KVRequests

extension CommandGroup {
    /// Commands on sets.
    static let set = CommandGroup("set", category: .set, commands: entries)
}

private let entries: [Command] = [
    Command(.sadd, "Adds members."),
    Command(.srem, "Removes members."),
    Command(.smembers, "Lists all members."),
    Command(.sismember, "Tests whether a value is a member."),
    Command(.smismember, "Tests which of several values are members."),
    Command(.scard, "Counts the members."),
    Command(.spop, "Removes and returns random members."),
    Command(.srandmember, "Returns random members."),
    Command(.smove, "Moves a member to another set."),
    Command(.sscan, "Goes through the members page by page."),
    Command(.sinter, "Intersects sets in one slot."),
    Command(.sintercard, "Counts the intersection of sets in one slot."),
    Command(.sinterstore, "Stores the intersection of sets in one slot."),
    Command(.sunion, "Unites sets in one slot."),
    Command(.sunionstore, "Stores the union of sets in one slot."),
    Command(.sdiff, "Subtracts sets from the first, all in one slot."),
    Command(.sdiffstore, "Stores the difference of sets in one slot."),
]
