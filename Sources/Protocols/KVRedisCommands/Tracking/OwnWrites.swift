/// Implements NOLOOP, which suppresses invalidations for a client's own writes.
///
/// Change events do not name their writer. Instead, if the client's writes will cause n events on a key, the next n
/// events on that key are skipped. A write by another client adds an event, so it still causes an invalidation. This
/// works only for successful commands that always cause their events.
struct OwnWrites {
    /// The maximum number of keys for which the client's own writes are recorded.
    ///
    /// Writes to further keys cause invalidations, as other clients' writes do.
    static let keysMax = 4_096

    private var expected: [[UInt8]: Int] = [:]
    /// Keys whose events were skipped before the client's writes were known to have succeeded.
    private var skipped: Set<[UInt8]> = []

    var expectsEvents: Bool { !expected.isEmpty }

    /// The minimum number of keyspace events that a successful command causes for each of its keys.
    ///
    /// The "new" event, which reports that a key was created, is not counted.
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

    /// Returns true if the event for `key` should be skipped as one of the client's own writes.
    ///
    /// `mayFail` is true if the connection has unanswered commands, which could still fail.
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
