import KVRequests

/// Tells a client to remove keys from its cache.
enum Invalidation: Sendable, Equatable {
    case keys([[UInt8]])
    case all

    /// The channel on which a RESP2 client gets invalidations.
    static let channel = "__redis__:invalidate"
}

/// One connection's tracking, from CLIENT TRACKING ON to OFF.
///
/// SENDABLE: owned by its connection, and used only on its event loop.
final class Tracker: @unchecked Sendable {
    /// An invalidation that must follow the replies with a number below `sequence`.
    struct Waiting {
        let sequence: UInt64
        let invalidation: Invalidation
        /// Whether it is already queued behind those replies; if not, it has yet to be redirected.
        let isPushed: Bool
    }

    /// The tracked session, or nil once tracking is turned off.
    ///
    /// `TrackedKeys` lazily removes trackers that have no session.
    var session: RedisSession?
    var options: TrackingOptions
    /// Whether the client has sent CLIENT CACHING, which overrides OPTIN or OPTOUT for its next command or transaction.
    var hasException = false
    var isRedirectBroken = false
    /// Whether the client may have cached something since it was last told to forget everything.
    var mayHaveCached = false
    /// Accompanies the client's writes; nil until a client with OPTIN asks to cache a key.
    var writers: Writers?
    /// The reply number after the last write, and the first one that was unanswered at the end of the last turn.
    var writesEnd: UInt64 = 0
    var answeredEnd: UInt64 = 0
    /// The reads of the scripts that were answered in this turn, each with its `scriptMark`.
    var scriptReads: [(reads: ScriptReads, mark: UInt64)] = []
    /// The value of `RecentChanges.mark()` when the current command began; set only for scripts whose reads are
    /// tracked.
    var scriptMark: UInt64?
    /// The invalidations caused by the current batch of events.
    var due: [Invalidation] = []
    /// In BCAST mode, the keys that changed in the current batch, grouped by the index of the prefix that they match.
    var changedKeys: [Int: Set<[UInt8]>] = [:]
    var waiting: [Waiting] = []
    /// Whether a call with invalidations is on its way to another node; later ones wait for its answer.
    var isRedirecting = false

    init(_ session: RedisSession, _ options: TrackingOptions) {
        self.session = session
        self.options = options
    }

    var remembersReads: Bool {
        !options.isBroadcast && (options.isOptIn ? hasException : !(options.isOptOut && hasException))
    }

    /// The client whose changes cause no invalidations: this one with NOLOOP, and otherwise none.
    var ignoredWriter: UInt64? { options.skipsOwnWrites ? session?.info.id : nil }

    /// The id of the client that receives the invalidations, or 0 if they are not redirected.
    var redirect: Int64 { Int64(clamping: options.redirect ?? 0) }

    /// The flags in CLIENT LIST.
    var letters: String { "t" + (isRedirectBroken ? "R" : "") + (options.isBroadcast ? "B" : "") }

    /// The flags in CLIENT TRACKINGINFO.
    var words: [String] {
        [
            ("on", true), ("bcast", options.isBroadcast), ("optin", options.isOptIn),
            ("caching-yes", options.isOptIn && hasException), ("optout", options.isOptOut),
            ("caching-no", options.isOptOut && hasException), ("noloop", options.skipsOwnWrites),
            ("broken_redirect", isRedirectBroken),
        ].filter(\.1).map(\.0)
    }

    /// Removes and returns the invalidations of the current batch.
    func takeDue() -> [Invalidation] {
        let broadcast = exchange(&changedKeys, with: [:]).sorted { $0.key < $1.key }.map { _, keys in
            Invalidation.keys(keys.sorted { $0.lexicographicallyPrecedes($1) })
        }
        return exchange(&due, with: []) + broadcast
    }
}
