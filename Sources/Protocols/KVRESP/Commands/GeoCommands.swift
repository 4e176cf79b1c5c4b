import KVRequests

extension CommandGroup {
    /// Commands that treat the members of a sorted set as places.
    static let geo = CommandGroup("geo", category: .geo, commands: entries)
}

private let entries: [Command] = [
    Command(.geoadd, "Adds places, or moves them."),
    Command(.geodist, "Returns the distance between two places."),
    Command(.geohash, "Returns the geohashes of places."),
    Command(.geopos, "Returns the coordinates of places."),
    Command(.geosearch, "Finds the places in a circle or a box."),
    Command(.geosearchstore, "Stores the places in a circle or a box under another key."),
    Command(.georadius, "Finds the places around a point, and can store them."),
    Command(.georadiusRO, "Finds the places around a point."),
    Command(.georadiusbymember, "Finds the places around a member, and can store them."),
    Command(.georadiusbymemberRO, "Finds the places around a member."),
]
