import KVBase
import KVRequests

/// The reply of XDELEX and XACKDEL for one id.
private enum Deletion: Int {
    case unknownID = -1
    case deleted = 1
    case stillReferenced = 2
}

extension CommandRun {
    /// XDELEX.
    func deleteEntriesByPolicy() throws {
        let stream = try stream(arguments[0])
        let (policy, ids) = try deletionOptions(from: 1)
        guard let stream else { return replyUnknown(ids) }
        let groups = policy == .keepReferences ? [] : try stream.groups()
        try replyWithDeletions(ids, from: stream) { id in
            guard try stream.release(id, from: groups, policy) else { return .stillReferenced }
            return try stream.delete(id) ? .deleted : .unknownID
        }
    }

    /// XACKDEL, which handles only the entries that are pending in its group.
    func acknowledgeAndDeleteEntries() throws {
        let stream = try stream(arguments[0])
        let (policy, ids) = try deletionOptions(from: 2)
        guard let stream, let group = try stream.group(arguments[1]) else { return replyUnknown(ids) }
        let groups = policy == .keepReferences ? [] : try stream.groups()
        try replyWithDeletions(ids, from: stream) { id in
            guard let pending = try stream.pending(id, in: group) else { return .unknownID }
            try stream.acknowledge(pending)
            guard try stream.release(id, from: groups, policy) else { return .stillReferenced }
            // As in Redis, the reply is `deleted` even if the entry had already been deleted.
            _ = try stream.delete(id)
            return .deleted
        }
    }

    func referencePolicy(at index: Int) -> ReferencePolicy? { arguments[index].withUnsafeBytes(ReferencePolicy.init) }

    /// Parses a policy and `IDS count id…`, in either order.
    private func deletionOptions(from start: Int) throws -> (policy: ReferencePolicy, ids: Slice<CallArguments>) {
        var (policy, ids): (ReferencePolicy?, Slice<CallArguments>?) = (nil, nil)
        var index = start
        while index < arguments.count {
            if policy == nil, let named = referencePolicy(at: index) {
                (policy, index) = (named, index + 1)
                continue
            }
            guard isOption(index, "IDS", values: 1) else { throw ServiceError.syntax }
            let count = try integer(index + 1, atLeast: 1, "Number of IDs must be a positive integer")
            guard count <= arguments.count - index - 2 else {
                throw ServiceError.refused("The `numids` parameter must match the number of arguments")
            }
            ids = arguments.dropFirst(index + 2).prefix(count)
            index += 2 + count
        }
        guard let ids else { throw ServiceError.refused("IDS option is required") }
        return (policy ?? .keepReferences, ids)
    }

    private func replyUnknown(_ ids: Slice<CallArguments>) {
        reply(.array(ids.count))
        for _ in ids { reply(Deletion.unknownID.rawValue) }
    }

    private func replyWithDeletions(
        _ ids: Slice<CallArguments>,
        from stream: StoredStream,
        _ delete: (StreamID) throws -> Deletion
    ) throws {
        let length = try stream.entries().count
        reply(.array(ids.count))
        for text in ids { reply(try delete(streamID(text)).rawValue) }
        if try stream.entries().count < length { notice(.xdel, arguments[0]) }
    }
}
