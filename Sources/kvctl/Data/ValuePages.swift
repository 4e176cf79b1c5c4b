import KVClient

/// Reads a value page by page, and starts over if a concurrent change makes the pages inconsistent.
struct ValuePages {
    enum Step {
        /// If `isFirst` is set, discard all earlier pages.
        case page(ValuePage, isFirst: Bool)
        /// The key no longer exists; discard all earlier pages.
        case gone
    }

    static let pageElements = 5_000
    /// The maximum number of times to restart from the first page.
    static let restartsMax = 3

    private let read: (_ cursor: String?) async throws -> ValuePage?
    /// The first page, if the caller has read it already.
    private var given: ValuePage?
    private var previous: (type: KeyType, version: UInt64, cursor: String)?
    private var restarts = 0
    private var isAtEnd = false
    /// Whether the value kept changing, so that elements may be missing or repeated.
    private(set) var isTorn = false

    init(first: ValuePage? = nil, read: @escaping (_ cursor: String?) async throws -> ValuePage?) {
        given = first
        self.read = read
    }

    init(key: [UInt8], _ client: KVClient, _ consistency: KVClient.Consistency, first: ValuePage? = nil) {
        self.init(first: first) { cursor in
            try await client.page(of: key, cursor: cursor, size: Self.pageElements, consistency: consistency)
        }
    }

    /// Reads the next page; returns nil after the last page.
    mutating func next() async throws -> Step? {
        while !isAtEnd {
            let found = if let page = given.take() { page } else { try await read(previous?.cursor) }
            guard let page = found else {
                isAtEnd = true
                return .gone
            }
            if let previous,
                previous.type != page.type || (page.type.traits.isPagedByIndex && previous.version != page.version)
            {
                if restarts < Self.restartsMax {
                    restarts += 1
                    self.previous = nil
                    continue
                }
                isTorn = true
                guard previous.type == page.type else { break }
            }
            let isFirst = previous == nil
            previous = page.cursor.map { (page.type, page.version, $0) }
            isAtEnd = page.cursor == nil
            return .page(page, isFirst: isFirst)
        }
        isAtEnd = true
        return nil
    }
}
