import KVClient
import KVRedisFormat

/// Copies a master that refuses replicas: SCAN names its keys, and keyspace notifications name those that change.
///
/// Notifications cannot be resumed, so the master is scanned again after a broken connection.
final class ScanFeed: SourceFeed {
    /// The maximum number of notifications to read in one step; this bounds the number of queued keys.
    private static let stepMessagesMax = 20_000
    /// The commands that change keys without any notification.
    private static let silentCommands = ["flushall", "flushdb", "swapdb"]
    private static let setting = "notify-keyspace-events"

    private let master: SourceLayout.Master
    private let queue: CopyQueue
    private let follows: Bool
    private let trustsNotifications: Bool
    private var subscription: RedisLink?
    private var scan: KeyScan?
    private var generation: KeyLedger.Generation?
    private(set) var isCopying = true
    /// How often the silent commands had run when the scan began; nil if the server does not tell.
    private var silentCalls: [UInt64]?
    /// The history of the data that was scanned; see `RedisLink.currentHistory`.
    private var history: String?
    /// The numbers of the last PINGs that were sent, answered and confirmed, and of the PING that `setMark` sent.
    ///
    /// PINGs measure progress, because the answer to a PING follows the notifications of all earlier changes.
    private var pings: (sent: UInt64, answered: UInt64, confirmed: UInt64, mark: UInt64?) = (0, 0, 0, nil)
    private var attempts = CopyAttempts()

    /// Creates a feed, and tells the user what it cannot guarantee.
    init(_ master: SourceLayout.Master, _ queue: CopyQueue, follows: Bool, trustsNotifications: Bool) {
        (self.master, self.queue) = (master, queue)
        (self.follows, self.trustsNotifications) = (follows, trustsNotifications)
        let limit =
            follows
            ? "changes come from keyspace notifications, which do not cover FLUSHALL, FLUSHDB, SWAPDB and consumer "
                + "groups. Consumer groups are copied again at the end"
            : "a key that is written meanwhile may be missing or outdated"
        queue.job.tellOnce("scans do not give a snapshot: \(limit). Confirm the result with --verify")
    }

    private var links: RedisLinks { queue.source.links }
    var holdsSnapshot: Bool { false }
    var socket: RedisSocket? { subscription?.socket }
    var hasReachedMark: Bool { pings.mark.map { $0 <= pings.confirmed } ?? false }
    var lagBytes: UInt64? { nil }

    func advance(mayFetchSnapshot: Bool) throws -> Bool {
        do {
            // Subscribe before scanning, so that no change falls in between.
            if follows, subscription == nil { try subscribe() }
            let hasNews = try readNotifications()
            guard isCopying else { return hasNews }
            try scanPage()
            return true
        } catch {
            (subscription, scan, isCopying, pings.mark) = (nil, nil, true, nil)
            throw error
        }
    }

    func confirm() {
        pings.confirmed = pings.answered
        if hasReachedMark { attempts.noteCaughtUp() }
    }

    func setMark() throws {
        // A master that becomes a replica keeps its subscribers, but does not announce the snapshot that it loads.
        guard try links.using(master.endpoint, { try $0.currentHistory() }) == history else {
            return scanAgain("\(master.endpoint) may have failed over; scanning it again")
        }
        sendHeartbeat()
        pings.mark = pings.sent
    }

    func sendHeartbeat() {
        pings.sent += 1
        // If the connection is broken, the next read reports that.
        try? subscription?.socket.send(RedisLink.encoded("PING \(pings.sent)"))
    }

    func prepareToFinish() throws {
        // FUNCTION sends no notification.
        queue.hasStaleLibraries = true
        let (calls, pattern) = try links.using(master.endpoint) { (try Self.silentCalls($0), try self.pattern($0)) }
        if let calls, let silentCalls, calls != silentCalls {
            scanAgain("\(master.endpoint) may have run FLUSHALL, FLUSHDB or SWAPDB; scanning it again")
        } else if pattern == nil, !trustsNotifications {
            scanAgain("scanning \(master.endpoint) again, because its notifications may be incomplete")
        }
    }

    // MARK: Scanning

    private func scanAgain(_ message: String) {
        queue.job.tell(message)
        (scan, isCopying, pings.mark) = (nil, true, nil)
    }

    private func scanPage() throws {
        if scan == nil {
            let link = try links.take(master.endpoint)
            silentCalls = try Self.silentCalls(link)
            queue.hasStaleLibraries = true
            let omissions = try KvrocksOmissions(link)
            queue.job.report(omissions.namespaces)
            for warning in omissions.warnings { queue.job.tellOnce("warning: \(warning)") }
            scan = try KeyScan(link, scope: queue.job.scope)
            // Count the attempt only now, so that waiting for a replica to synchronize does not use up the attempts.
            try attempts.begin(at: master)
            history = scan?.history
            generation = queue.job.ledger?.beginGeneration()
        }
        guard let (database, keys) = try scan?.next() else {
            (scan, isCopying) = (nil, false)
            return queue.addKeysMissing(from: master, since: generation)
        }
        for key in keys { queue.add(key, in: database) }
    }

    private static func silentCalls(_ link: RedisLink) throws -> [UInt64]? {
        guard let calls = try link.infoIfAllowed("commandstats")?.commandCalls else { return nil }
        return silentCommands.map { calls[$0] ?? 0 }
    }

    // MARK: Notifications

    /// The pattern that receives every change; nil if the server does not show its setting.
    private func pattern(_ link: RedisLink) throws -> String? {
        guard let value = try link.ask("CONFIG GET \(Self.setting)")[field: Self.setting]?.text else { return nil }
        if let pattern = KeyspaceNotification.pattern(setting: value) { return pattern }
        throw CtlFailure(
            .error,
            "notifications_off",
            "cannot follow \(master.endpoint), because its \(Self.setting) is '\(value)'; add the letters EA to that "
                + "setting, or stop the writers and import without --follow"
        )
    }

    private func subscribe() throws {
        let link = try links.take(master.endpoint)
        let known = try pattern(link)
        if known == nil, !trustsNotifications {
            queue.job.tellOnce(
                "Redis does not show its \(Self.setting), so all keys are scanned again at the end. If that setting "
                    + "has the letters EA, pass --trust-notifications to shorten the pause"
            )
        }
        let patterns = known.map { [$0] } ?? [KeyspaceNotification.eventPattern, KeyspaceNotification.keyPattern]
        try link.require("PING")
        try link.require("PSUBSCRIBE", patterns.map { Array($0.utf8) })
        for _ in patterns.dropFirst() { try link.accepted(link.readValue(), "PSUBSCRIBE") }
        link.socket.patience = RedisSocket.silenceMax
        subscription = link
    }

    private func readNotifications() throws -> Bool {
        guard let link = subscription else { return false }
        var count = 0
        while count < Self.stepMessagesMax, try link.hasInput(waits: false) {
            count += 1
            let words = try link.accepted(link.readValue(), "PING").elements
            if words.first?.text == "pong", let number = UInt64(words.last?.text ?? "") { pings.answered = number }
            guard words.count == 4, let channel = words[2].bytes, let message = words[3].bytes,
                let change = KeyspaceNotification(channel: channel, message: message)
            else { continue }
            queue.add(change.key, in: change.database)
        }
        return count > 0
    }
}
