import KVRequests

extension CommandGroup {
    /// Commands on sorted sets.
    static let sortedSet = CommandGroup("sorted-set", category: .sortedset, commands: entries)
}

private let entries: [Command] = [
    Command(.zadd, "Adds members, or changes their scores."),
    Command(.zincrby, "Adds to a member's score."),
    Command(.zrem, "Removes members."),
    Command(.zscore, "Returns a member's score."),
    Command(.zmscore, "Returns the scores of several members."),
    Command(.zcard, "Counts the members."),
    Command(.zcount, "Counts the members in a range of scores."),
    Command(.zlexcount, "Counts the members in a lexicographic range."),
    Command(.zrank, "Returns a member's rank, counted from the lowest score."),
    Command(.zrevrank, "Returns a member's rank, counted from the highest score."),
    Command(.zrange, "Reads a range by rank, score or member."),
    Command(.zrangestore, "Stores a range under another key."),
    Command(.zrevrange, "Reads a range of ranks, highest score first."),
    Command(.zrangebyscore, "Reads a range of scores."),
    Command(.zrevrangebyscore, "Reads a range of scores, highest first."),
    Command(.zrangebylex, "Reads a lexicographic range."),
    Command(.zrevrangebylex, "Reads a lexicographic range in reverse."),
    Command(.zremrangebyscore, "Removes a range of scores."),
    Command(.zremrangebyrank, "Removes a range of ranks."),
    Command(.zremrangebylex, "Removes a lexicographic range."),
    Command(.zpopmin, "Removes and returns the members with the lowest scores."),
    Command(.zpopmax, "Removes and returns the members with the highest scores."),
    Command(.zmpop, "Pops members from the first of several sorted sets that exists."),
    Command(.zrandmember, "Returns random members."),
    Command(.zscan, "Goes through the members page by page."),
    Command(.zinter, "Intersects sorted sets in one slot."),
    Command(.zintercard, "Counts the intersection of sorted sets in one slot."),
    Command(.zinterstore, "Stores the intersection of sorted sets in one slot."),
    Command(.zunion, "Unites sorted sets in one slot."),
    Command(.zunionstore, "Stores the union of sorted sets in one slot."),
    Command(.zdiff, "Subtracts sorted sets from the first, all in one slot."),
    Command(.zdiffstore, "Stores the difference of sorted sets in one slot."),
]
