/// For NOLOOP: the events that a client's own writes are certain to cause.
///
/// Events do not name their writer, so they are counted: if a key has n expected events, its next n events are skipped.
/// A write by another client adds an event, so an invalidation still follows that write. This works only for successful
/// commands that always cause their events.
struct OwnWrites {
    /// Further writes are not recorded, and their keys are invalidated like any others.
    static let keysMax = 4_096

    private var expected: [[UInt8]: Int] = [:]
    /// The keys whose events were skipped while one of the writes could still fail.
    private var skipped: Set<[UInt8]> = []

    var expectsEvents: Bool { !expected.isEmpty }

    /// The minimum number of events that a successful command causes for each key, not counting the event `new`.
    static func eventCount(of command: String, _ arguments: Arguments) -> Int {
        switch command {
        case "set" where arguments.count == 5: arguments.matches(3, "EX") || arguments.matches(3, "PX") ? 2 : 0
        case "set": arguments.count == 3 ? 1 : 0
        case "setex", "psetex": 2
        case "mset", "getset", "incr", "decr", "hset", "hmset", "lpush", "rpush": 1
        default: 0
        }
    }

    mutating func expect(_ count: Int, for key: [UInt8]) {
        if expected.count + skipped.count < Self.keysMax { expected[key, default: 0] += count }
    }

    /// Returns whether to skip an event; `mayFail` says whether the connection has unanswered commands.
    mutating func skips(_ key: [UInt8], mayFail: Bool) -> Bool {
        guard let count = expected[key] else { return false }
        expected[key] = count > 1 ? count - 1 : nil
        if mayFail { skipped.insert(key) }
        return true
    }

    /// Records that all writes so far have succeeded.
    mutating func confirm() { skipped.removeAll() }

    /// Stops expecting events, and returns the keys for which another client's event may have been skipped.
    mutating func abandon() -> [[UInt8]] { Array(exchange(&self, with: OwnWrites()).skipped) }
}
