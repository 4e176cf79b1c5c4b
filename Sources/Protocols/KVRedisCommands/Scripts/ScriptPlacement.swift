import KVBase
import KVRequests
import KVService

/// Decides where one call of a script runs: on the client's event loop, on the long-script thread, or at the leader.
///
/// A script that writes goes to the leader. It commits at the client's node only if the leader may not accept scripts, or
/// if SCRIPT KILL depends on that.
///
/// A script can move to a later place in that list, but never back. This type does no I/O; `ScriptCall` carries out its
/// decisions. The parameter `isUpgraded` says whether the leader is known to accept scripts.
struct ScriptPlacement {
    /// The number of write conflicts after which a script fails instead of being retried.
    static let triesMax = 1_000
    /// The maximum number of keys for a script that runs on the client's node; a script with more runs on the leader.
    static var keysMax: Int { Limit.loopScriptKeys.value }
    /// How often a script is sent again while its leader has not yet learned of a higher feature level.
    static let upgradeTriesMax = 100

    /// Why earlier calls of the same script moved to the leader.
    struct History {
        var neededLeader = false
        var preferredLeader = false
    }

    enum Place: Equatable {
        case hereWithoutKeys
        /// The script runs on the event loop once its keys have been read; all of them are in the given slot.
        case here(Slot)
        /// The script runs on the leader of the group that owns its first key, or else the empty key.
        case leader
    }

    /// How a run at this node ended; the strings are error lines.
    enum RunEnd {
        /// The script returned an answer; `hasRoom` is true if the answer fits into the memory budget for replies.
        case answered(hasRoom: Bool)
        case interrupted(ScriptInterruption)
        case failed(String)
        /// The run hit a limit; `mayRunLonger` says whether it may be repeated with higher limits.
        case exhausted(String, mayRunLonger: Bool)
    }

    /// A decision to run the script on a leader.
    struct Move: Equatable {
        /// The key that chooses the leader; nil if the script's first key does.
        let key: [UInt8]?
        /// True if the script moves because it writes or does much work; false if it moves because of its keys.
        let isPreference: Bool
    }

    enum Step: Equatable {
        case commit
        /// Discard the result, wait until memory is reserved for the answer, and then run the script again.
        case waitForRoom(then: Place)
        /// Read all keys that the script accessed, and then run the script again.
        case readAgain
        /// Run the script again on the long-script thread; if that thread is not available, call `moveByPreference`.
        case runOnThread
        case move(Move)
        case fail(String)
        case failAtLimit(String)
    }

    /// The number of keys that were passed to the script.
    private let keyCount: Int
    private let argumentCount: Int
    private var conflicts = 0
    private var hasHadThread = false
    private var isAtLeader = false
    private var lastMove: Move?
    private var upgradeTries = 0
    /// Whether a run at this node may commit writes.
    private(set) var writesHere = true

    /// The feature level that the script has turned out to need; 0 if any level will do.
    private(set) var featureLevel: UInt8 = 0

    init(keyCount: Int, argumentCount: Int = 0) { (self.keyCount, self.argumentCount) = (keyCount, argumentCount) }

    /// Chooses where the script runs first.
    ///
    /// Set `prefersHere` if the long-script thread is enabled.
    /// `slot` is the slot of all keys, or nil if they are in several.
    mutating func start(
        _ history: History,
        isUpgraded: Bool,
        prefersHere: Bool,
        slot: @autoclosure () -> Slot?
    ) -> Place {
        // Lua takes all arguments in one step, which no limit on instructions interrupts.
        let hasManyArguments = isUpgraded && !Limit.stepKeys.admits(argumentCount)
        guard keyCount > 0 || hasManyArguments else { return .hereWithoutKeys }
        writesHere = prefersHere || !isUpgraded
        let wouldMove = hasManyArguments || isUpgraded && history.neededLeader || history.preferredLeader && !writesHere
        if !wouldMove, Limit.loopScriptKeys.admits(keyCount), let slot = slot() { return .here(slot) }
        isAtLeader = true
        return .leader
    }

    /// The step after a run; `hasGuessed` says whether the run assumed that an unread key is absent.
    mutating func step(after end: RunEnd, hasGuessed: Bool, isUpgraded: Bool) -> Step {
        switch end {
        case .answered(let hasRoom):
            // A script that ran on the long-script thread commits even if its answer does not fit, because a retry
            // might exceed the leader's limits.
            if hasRoom || hasHadThread { return .commit }
            guard keyCount > 0 else { return .waitForRoom(then: .hereWithoutKeys) }
            guard isUpgraded else { return .commit }
            // Retry at the leader. A retry on this node would need memory to read the keys again, and could end up
            // waiting for the memory that is reserved for its own answer.
            isAtLeader = true
            return .waitForRoom(then: .leader)
        case .interrupted(.needsLeader(let key)): return .move(move(needing: key, isPreference: false))
        case .interrupted(.crossSlot): return .fail(RESPError.crossSlot.text)
        case .interrupted(.needsScope): return .move(move(isPreference: false))
        case .interrupted(.undone(let error)): return .fail(error.respLine)
        case .exhausted(_, mayRunLonger: true):
            if hasGuessed || hasHadThread { return .move(moveByPreference()) }
            hasHadThread = true
            return .runOnThread
        // If the run assumed that a key was absent, that may have caused the failure. Read the keys and retry.
        case .failed(let line): return hasGuessed ? .readAgain : .fail(line)
        case .exhausted(let line, _): return hasGuessed ? .readAgain : .failAtLimit(line)
        }
    }

    /// Decides whether a failed request moves the script to the leader; nil if the script should fail instead.
    mutating func move(after error: ServiceError) -> Move? {
        if error == GatheringSink.overflow { return moveByPreference() }
        if let level = ScriptUpgrade.level(askedBy: error), upgradeTries < Self.upgradeTriesMax {
            (upgradeTries, featureLevel) = (upgradeTries + 1, max(featureLevel, level))
            return lastMove ?? move(isPreference: false)
        }
        // A script that uses collections, or a string that is too long to read, can run only on the leader.
        guard error.code == .wrongType || error.needsAllowance, !isAtLeader, keyCount > 0 else { return nil }
        return move(isPreference: false)
    }

    /// Decides to move a script that has written; nil if it may commit here, and its writes fit into one transaction.
    mutating func move(forChangedBytes count: Int) -> Move? {
        count > (writesHere ? Limits.valueBytesMax : 0) ? moveByPreference() : nil
    }

    /// Moves a script that names a long string, because the leader reads only the pages that the script needs.
    mutating func moveForLongString() -> Move { move(isPreference: false) }

    mutating func moveByPreference() -> Move { move(isPreference: true) }

    /// Counts a commit conflict.
    ///
    /// Returns an error after too many conflicts, or nil if the script should run again.
    mutating func failureAfterConflict() -> String? {
        conflicts += 1
        guard conflicts >= Self.triesMax else { return nil }
        return "TRYAGAIN the script's keys changed \(conflicts) times while it ran; nothing was done"
    }

    private mutating func move(needing key: [UInt8] = [], isPreference: Bool) -> Move {
        isAtLeader = true
        let move = Move(key: keyCount > 0 ? nil : key, isPreference: isPreference)
        lastMove = move
        return move
    }
}
