package import KVBase
package import KVRaft

/// A message between two nodes.
package enum PeerMessage: Sendable, Equatable {
    case raft(GroupID, Message)
    case requests(ProxiedRequests)
    /// Answers to proxied requests.
    case replies(ProxiedReplies)
    case snapshotChunk(SnapshotChunk)
    /// The receiver's response to snapshot chunks.
    case snapshotProgress(SnapshotProgress)
    /// An RPC message that is addressed to the node instead of a group.
    case call(PeerCall)
}

/// A batch of requests forwarded to a group's leader.
package struct ProxiedRequests: Sendable, Equatable {
    /// The sender's number for this batch.
    package var id: UInt64
    package var group: GroupID
    /// The requests and their consistency levels, encoded in `ProxyFormat`.
    package var payload: [UInt8]

    package init(id: UInt64, group: GroupID, payload: [UInt8]) {
        self.id = id
        self.group = group
        self.payload = payload
    }
}

/// Replies to forwarded requests.
package struct ProxiedReplies: Sendable, Equatable {
    /// The `id` of the batch of requests.
    package var id: UInt64
    /// The replies, encoded in `ProxyFormat`; one batch's replies may be spread over several messages.
    package var payload: [UInt8]

    package init(id: UInt64, payload: [UInt8]) {
        self.id = id
        self.payload = payload
    }
}

/// A piece of a group's snapshot, sent over the bulk connection.
package struct SnapshotChunk: Sendable, Equatable {
    package var group: GroupID
    /// The sender's number for this transfer; a new number restarts the snapshot.
    package var transfer: UInt64
    /// The last log index that the snapshot covers.
    package var index: LogIndex
    /// The term of the entry at `index`.
    package var term: Term
    /// The file's path, as `<shard>/<name>`; the first chunk of a transfer carries the manifest.
    package var file: String
    package var offset: UInt64
    package var endsFile: Bool
    package var endsSnapshot: Bool
    /// CRC32C of `bytes`.
    package var checksum: UInt32
    package var bytes: [UInt8]
    /// Sent with the manifest: the table UID of each file, or 0 for files that are not tables.
    ///
    /// Older nodes leave this empty.
    package var tableUIDs: [UInt64]
    /// Sent with the manifest: the group's logged time at `index`, in milliseconds since 1970.
    ///
    /// Older nodes leave this 0.
    package var loggedTime: UInt64
    /// Sent with the manifest: four numbers that describe the start of each recent term.
    ///
    /// Older nodes leave this empty.
    package var termStarts: [UInt64]

    package init(
        group: GroupID,
        transfer: UInt64,
        index: LogIndex,
        term: Term,
        file: String,
        offset: UInt64,
        endsFile: Bool,
        endsSnapshot: Bool,
        checksum: UInt32,
        bytes: [UInt8],
        tableUIDs: [UInt64] = [],
        loggedTime: UInt64 = 0,
        termStarts: [UInt64] = []
    ) {
        self.group = group
        self.transfer = transfer
        self.index = index
        self.term = term
        self.file = file
        self.offset = offset
        self.endsFile = endsFile
        self.endsSnapshot = endsSnapshot
        self.checksum = checksum
        self.bytes = bytes
        self.tableUIDs = tableUIDs
        self.loggedTime = loggedTime
        self.termStarts = termStarts
    }
}

/// The receiver's response to snapshot chunks.
package struct SnapshotProgress: Sendable, Equatable {
    package enum State: UInt8, Sendable {
        /// The receiver is ready for more chunks.
        case receiving = 0
        /// The whole snapshot is durable and installed.
        case installed = 1
        /// The receiver gave up or does not need the snapshot; `reason` says why.
        case refused = 2
    }
    package var group: GroupID
    package var transfer: UInt64
    package var state: State
    /// The number of chunks that have arrived in order.
    package var chunks: UInt64
    package var reason: String
    /// In response to the manifest: the indexes of the files that the receiver already has.
    ///
    /// Older nodes leave this empty.
    package var heldFiles: [UInt32]

    package init(
        group: GroupID,
        transfer: UInt64,
        state: State,
        chunks: UInt64,
        reason: String = "",
        heldFiles: [UInt32] = []
    ) {
        self.group = group
        self.transfer = transfer
        self.state = state
        self.chunks = chunks
        self.reason = reason
        self.heldFiles = heldFiles
    }
}
