package import KVBase
import KVRaft
package import KVRequests
package import KVShard
package import KVStorage

package enum ApplyOutcome {
    case done
    /// The entry must wait for values from disk or for room in the memtables.
    ///
    /// The commands that are blocked have changed nothing yet. `load` calls back on the home scheduler when the wait is
    /// over, with an error if it failed. Then `apply` is called again with the same entry.
    case blocked(load: (@escaping @Sendable ((any Error)?) -> Void) -> Void)
}

package enum ReadOutcome {
    /// The read is complete, and its result was passed to the `reply` callback.
    case done
    /// The read must run on a worker, because it needs a block from disk or covers a lot of data.
    case onWorker(ShardReader<Tablet>, loggedTime: UInt64)
    /// The key has expired by the leader's clock.
    ///
    /// The leader must log the current time before it may report the key as absent.
    case needsTime
    /// A round of the coordinator holds the slot, so the read must wait.
    case locked
}

/// The state that a group's committed entries change: its shards' tablets, or the controller's state.
///
/// Home scheduler only.
package protocol GroupStateMachine: AnyObject {
    /// The tablets that hold the state, in a fixed order; flushes, log truncation and snapshots cover all of them.
    var tablets: [HostedTablet] { get }
    /// The tablets that may hold data; frequent checks skip the others.
    var activeTablets: [HostedTablet] { get }
    /// Switches to the tablets of an installed snapshot.
    /// - Throws: if their state cannot be read.
    func replace(_ tablets: [HostedTablet]) throws
    /// Validates an internal command before it is logged, since a malformed one would stop every replica.
    /// - Throws: if the command is malformed.
    func check(_ command: [UInt8]) throws
    /// Applies an entry of kind `commands`, skipping tablets that have already applied it.
    ///
    /// With `wantsReplies`, `reply` is called with each command's position and outcome once the entry is done.
    /// - Throws: if storage fails or the entry is malformed. The replica then retries, is quarantined or stops.
    func apply(_ entry: Entry, wantsReplies: Bool, reply: (Int, borrowing Reply) -> Void) throws -> ApplyOutcome
    /// Serves a `get`, a `head` or an unlogged transaction.
    ///
    /// `now` is the leader's wall clock, or nil for a stale read, which uses the logged time.
    /// - Throws: if stored data cannot be read.
    func read(_ request: RoutedRequest, now: UInt64?, reply: (borrowing Reply) -> Void) throws -> ReadOutcome
    /// The newest timestamp among the applied entries, in milliseconds since 1970.
    var loggedTime: UInt64 { get }
    /// Raises `loggedTime` to the time of committed entries that `apply` does not see, such as truncated ones.
    func advanceTime(to time: UInt64)
}

extension GroupStateMachine {
    package var activeTablets: [HostedTablet] { tablets }

    package func check(_ command: [UInt8]) throws {}
}

/// Opens the tablet in a directory, on a storage thread.
package typealias TabletOpener = @Sendable (_ directory: String) throws -> Tablet

/// A tablet and its name in the group's manifest.
package struct HostedTablet: Sendable {
    package let name: GroupManifestState.TabletName
    package let tablet: Tablet

    package init(name: GroupManifestState.TabletName, tablet: Tablet) {
        self.name = name
        self.tablet = tablet
    }

    package var shard: ShardID { name.shard }
    /// The shard's epoch when the tablet was created.
    package var epoch: Epoch { name.epoch }
    /// The tablet's current epoch.
    ///
    /// This and the following properties are for the home scheduler only.
    package var presentEpoch: Epoch { tablet.mark.epoch == Epoch(0) ? name.epoch : tablet.mark.epoch }
    /// Whether the tablet refuses requests because its shard is moving or has moved away.
    package var isFrozen: Bool { tablet.mark.flags.contains(.frozen) }
    /// Whether the shard has moved away and its data was released.
    package var isReleased: Bool { tablet.mark.flags.contains(.released) }
}
