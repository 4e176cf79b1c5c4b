import KVBase
import KVCollections
import KVRaft
import KVRequests
import KVShard

/// Recognizes the logged requests that need `FeatureLevel.longStrings`.
enum LongStringWrite {
    /// Stands for such requests in the outline of a log.
    static let marker = [Operation.put.rawValue, RequestFlags.paged.rawValue]

    /// Whether a request may store a string in pages.
    ///
    /// A write that is logged in parts counts too, because one part does not show what the write stores.
    static func mayBe(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let request = try? Request(bytes, from: .logged) else { return bytes.elementsEqual(marker) }
        switch request.body {
        case .runParts: return true
        case .rows(let fields):
            let keys = (try? LoggedRows(fields, in: request.slot))?.changes.keys
            return keys?.contains { $0.row?.kind.isPagedString == true } == true
        case .transaction(let inner): return isAmong(inner)
        case .claim(_, let inner), .inSession(_, let inner), .once(_, _, let inner): return mayBe(inner)
        case .round(let fields):
            return switch (try? RoundCommand(fields))?.step {
            case .decide(let shares): shares.contains { isIn($0.writes) }
            case .finish(let writes): isIn(writes)
            default: false
            }
        default: return request.strings != nil
        }
    }

    private static func isIn(_ writes: WriteSet?) -> Bool {
        writes.map { $0.partCount > 0 || $0.requests.withUnsafeBytes(isAmong) } == true
    }

    private static func isAmong(_ lengthPrefixed: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(lengthPrefixed)
        while let request = try? reader.readLengthPrefixed() {
            if mayBe(request) { return true }
        }
        return false
    }
}

extension Entry {
    /// Whether one of the entry's encoded requests matches; the search ends at a malformed command.
    func hasRequest(where matches: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        guard kind == .commands else { return false }
        return payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try? reader.next() {
                if matches(command.request(in: payload)) { return true }
            }
            return false
        }
    }
}
