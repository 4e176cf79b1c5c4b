package import KVBase

/// A command that waits until one of its keys has data, such as BLPOP.
package struct BlockingRequest: Sendable, Equatable {
    /// One of the keys to wait for, with encoded requests to check it for data and to take the data.
    package struct Source: Sendable, Equatable {
        package var key: [UInt8]
        /// An encoded read request that returns the number of waiting clients for which the key has data.
        package var probe: [UInt8]
        /// The non-blocking form of the command; a null result means that the key was empty.
        package var take: [UInt8]

        /// Creates a source from a batch of two requests: first `probe`, then `take`.
        package init(key: [UInt8], _ batch: borrowing RequestBatch) {
            let split = Int(batch.items[1].offset)
            self.init(key: key, probe: Array(batch.bytes[..<split]), take: Array(batch.bytes[split...]))
        }

        package init(key: [UInt8], probe: [UInt8], take: [UInt8]) {
            (self.key, self.probe, self.take) = (key, probe, take)
        }
    }

    /// The maximum number of keys that one command may wait for.
    package static var sourcesMax: Int { Limit.blockingKeys.value }

    /// Identifies the command's first attempt.
    ///
    /// Each retry uses the next sequence number; at most `ClaimStamp.attemptsMax` numbers are used.
    package var claim: ClaimStamp
    /// The keys to wait for, in order of preference.
    package var sources: [Source]
    /// How long the command waits; nil means no timeout.
    package var timeoutMilliseconds: UInt64?
    /// Whether a blocked command fails if checking one of its keys for data returns an error.
    ///
    /// If this is false, the key is treated as empty and the command keeps waiting.
    package var endsWithProbeError = false
    /// Set if the client tracks keys.
    package var writers: Writers?

    package init(claim: ClaimStamp, sources: [Source], timeoutMilliseconds: UInt64?) {
        (self.claim, self.sources, self.timeoutMilliseconds) = (claim, sources, timeoutMilliseconds)
    }
}

/// Identifies one attempt by a blocked client to pop an element, so that the outcome can be recovered after a failure.
///
/// A shard remembers only each client's latest successful attempt, and refuses earlier attempts.
package struct ClaimStamp: Sendable, Hashable {
    /// The maximum number of attempts for one blocking command.
    ///
    /// Each command reserves this many sequence numbers.
    package static let attemptsMax: UInt64 = 1 << 24
    /// How long a shard stores the reply to a claim.
    package static let keptMilliseconds: UInt64 = 600_000

    /// A random id that identifies the client.
    package var client: UInt64
    /// The attempt's sequence number, which increases with each attempt.
    package var sequence: UInt64

    package init(client: UInt64, sequence: UInt64) { (self.client, self.sequence) = (client, sequence) }

    package init(_ reader: inout ByteReader) throws(DecodingError) {
        self.init(client: try reader.readLittleEndian(), sequence: try reader.readVarint())
    }

    package func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: client)
        bytes.append(varint: sequence)
    }
}

extension Reply {
    /// Whether this reply means that a blocking command found no data to pop.
    ///
    /// The reply must belong to a `BlockingRequest.Source.take` request.
    package var isEmptyHanded: Bool {
        guard outcome == .result, let value else { return outcome == .absent }
        var reader = ByteReader(value)
        return switch try? reader.readToken() {
        case .null, .nullArray: true
        default: false
        }
    }
}

extension OwnedReply {
    package var isEmptyHanded: Bool {
        var isEmpty = false
        lend { isEmpty = $0.isEmptyHanded }
        return isEmpty
    }
}

extension ServiceError {
    /// Tells a blocked client to use another node, because this node is partitioned from the cluster.
    package static let cutOff = ServiceError(
        .noLeader,
        "this node has lost contact with the cluster's leaders; connect to another node, or see 'kvctl status'"
    )
}
