/// The type codes and limits of group 0's commands and stored state.
///
/// The layouts are in docs/formats/controller.md. Lists are sorted and have no duplicates, so equal states have equal
/// bytes.
package enum ControllerFormat {
    package static let nodesMax = 1024
    package static let groupsMax = 4096
    package static let replicasMax = 1024
    /// The maximum number of replicas in a group while placement is off.
    ///
    /// Earlier releases cannot decode a group with more replicas.
    package static let unplacedReplicasMax = 64
    package static let addressesMax = 16
    /// The maximum length of a protocol name or an address, in bytes.
    package static let textBytesMax = 512
    package static let recordsMax = 16
    /// The maximum size of a record; it is small because all records are written again with every command of group 0.
    package static let recordBytesMax = 64 << 10

    /// The maximum number of removed nodes, whose ids are remembered forever.
    package static let removedNodesMax = 65_536
    /// The maximum number of removed incarnations that are recorded for one node.
    package static let removedMax = 1024

    // The limits on shard moves that run concurrently, in the cluster and out of one group.
    //
    // Every replica must start the same moves, so changing these two limits requires a new feature level.
    static let startedMovesMax = 16
    static let startedMovesOfSourceMax = 4

    static let stateVersion: UInt8 = 2
    static let stateVersionMin: UInt8 = 1
    static let shardsVersion: UInt8 = 1
    static let placementVersion: UInt8 = 1
    static let changesVersion: UInt8 = 1
    static let evictionVersion: UInt8 = 1
    static let recordsVersion: UInt8 = 1
    static let splitsVersion: UInt8 = 1
    static let zonesVersion: UInt8 = 1
    static let initialize: UInt8 = 1
    static let nodeAnnounced: UInt8 = 2
    static let nodeAdded: UInt8 = 3
    static let nodePromoted: UInt8 = 4
    static let nodeRemoved: UInt8 = 5
    static let nodeReplaced: UInt8 = 6
    static let replicasGone: UInt8 = 7
    static let levelRaised: UInt8 = 8
    static let groupAdded: UInt8 = 9
    static let movesPlanned: UInt8 = 10
    static let shardMoved: UInt8 = 11
    static let moveGivenUp: UInt8 = 12
    static let initializePlaced: UInt8 = 13
    static let placementOn: UInt8 = 14
    static let placementPaused: UInt8 = 15
    static let divideAgreed: UInt8 = 16
    static let zoneSet: UInt8 = 17
    static let drainSet: UInt8 = 18
    static let replicaMoved: UInt8 = 19
    static let replicaAdded: UInt8 = 20
    static let replicaDropped: UInt8 = 21
    static let replicaMoveCancelled: UInt8 = 22
    static let voteChanged: UInt8 = 23
    static let replicasConfirmed: UInt8 = 24
    static let colocatedGroupAdded: UInt8 = 25
    static let groupRemoved: UInt8 = 26
    static let groupPinned: UInt8 = 27
    static let shardSettled: UInt8 = 28
    static let multiSlotUsed: UInt8 = 29
    static let groupRecovered: UInt8 = 30
    static let retentionSet: UInt8 = 31
    static let evictionSet: UInt8 = 32
    static let recordSet: UInt8 = 33
    static let splitPlanned: UInt8 = 34
    static let shardSplit: UInt8 = 35
    static let zoneRolesSet: UInt8 = 36
    static let standbyAdded: UInt8 = 37
    static let standbyDropped: UInt8 = 38
    static let replicaVoteChanged: UInt8 = 39

    enum Flag {
        static let hasIncarnation: UInt8 = 1
        static let isVoter: UInt8 = 2
        static let isLeaving: UInt8 = 4
        static let replaces: UInt8 = 8
        static let all: UInt8 = 15
    }
}
