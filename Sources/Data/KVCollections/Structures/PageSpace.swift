import KVBase

/// The pages of one collection.
struct PageSpace {
    let workspace: Workspace
    let slot: Slot
    /// The collection's id, or 0 while the collection is packed into its key's row and has no pages.
    var id: UInt64 = 0
    /// The number for the next new node; numbers are never reused.
    var nextNode: UInt64 = 0

    /// Creates an empty page space for the collection at `key`.
    init(workspace: Workspace, of key: Bytes) {
        self.workspace = workspace
        slot = workspace.slot ?? key.withUnsafeBytes { Slot(key: $0) }
    }

    var isSpread: Bool { id != 0 }

    func key(_ part: PageKey.Part, _ number: UInt64 = 0) -> PageKey {
        PageKey(slot: slot, id: id, part: part, number: number)
    }

    func node(_ number: UInt64) throws -> Page { try node(number, workspace.page(key(.node, number))) }

    /// Checks the bytes that were read for a node.
    @inline(__always)
    func node(_ number: UInt64, _ bytes: consuming [UInt8]?) throws -> Page {
        guard let bytes, !bytes.isEmpty else { throw Self.noPage(number, id: id) }
        return Page(bytes)
    }

    @inline(never)
    private static func noPage(_ number: UInt64, id: UInt64) -> DecodingError {
        .inconsistent("the id \(id) and no page \(number)")
    }

    func setNode(_ number: UInt64, to page: Page?) throws { try workspace.set(key(.node, number), to: page?.bytes) }

    mutating func addNode(_ page: Page) throws -> UInt64 {
        nextNode += 1
        try setNode(nextNode - 1, to: page)
        return nextNode - 1
    }

    /// Reads a bucket's page.
    ///
    /// Empty buckets are not stored, so a missing row yields an empty page.
    func bucket(_ number: UInt64) throws -> Page { Page(try workspace.page(key(.bucket, number)) ?? []) }

    func setBucket(_ number: UInt64, to page: Page) throws {
        try workspace.set(key(.bucket, number), to: page.isEmpty ? nil : page.bytes)
    }
}
