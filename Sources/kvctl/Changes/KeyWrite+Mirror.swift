import KVClient

extension KeyWrite {
    /// Carries out an action of a `MirrorPlan`.
    ///
    /// If the import `follows`, a value that changes while it is copied is corrected when its change event arrives.
    init(_ action: MirrorPlan.Action, on key: [UInt8], from source: KVClient, follows: Bool) {
        self.init(key: key) { target in
            switch action {
            case .delete: return try await target.delete(key) ? .deleted : .uncounted
            case .copy, .copyLongString:
                return try await Self.copy(
                    key,
                    isLongString: action != .copy,
                    from: source,
                    to: target,
                    follows: follows
                )
            case .put(let value, let expiresAt):
                try await target.store(StringLoad(key: key, value, expiry: KeyExpiry(copying: expiresAt)))
                return .written
            }
        }
    }

    private static func copy(
        _ key: [UInt8],
        isLongString: Bool,
        from source: KVClient,
        to target: KVClient,
        follows: Bool
    ) async throws -> Outcome {
        if isLongString,
            let (string, expiresAt) = try await ClusterSource.reading({
                try await source.sparseString(of: key, .linearizable)
            })
        {
            try await target.store(StringLoad(key: key, string, expiry: KeyExpiry(copying: expiresAt)))
            return .written
        }
        var load = PartedLoad(key: key, target)
        var pages = ValuePages { cursor in
            try await ClusterSource.reading {
                if isLongString, cursor == nil { return try await source.page(ofLongString: key, .linearizable) }
                return try await source.page(of: key, cursor: cursor, size: ValuePages.pageElements)
            }
        }
        while let step = try await pages.next() {
            guard case .page(let page, let isFirst) = step else {
                try await load.discard()
                return try await target.delete(key) ? .deleted : .uncounted
            }
            if isFirst {
                try await load.discard()
                load = PartedLoad(key: key, target)
            }
            try await load.add(page.elements, of: page.type, expiresAt: page.expiresAt, isLast: page.cursor == nil)
        }
        // A value that keeps changing its type has no last page.
        try await load.discard()
        guard pages.isTorn else { return .written }
        return follows ? .uncounted : .leftOut(reason: LeftOut.keptChanging)
    }
}
