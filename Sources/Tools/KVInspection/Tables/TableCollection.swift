import KVBase
import KVCollections
import KVRequests

/// A collection or a long string in a tablet's tables, read by the node's own engine.
struct TableCollection: CollectionRows {
    /// The number of elements to request per page.
    ///
    /// A page may return more, so this stays well below the limit of `kvctl import`, which is 5,000 elements per line.
    private static let pageElements = 1_000

    let key: [UInt8]
    let row: KeyRow
    let tables: TableLookup

    func row(of key: Bytes) -> KeyRow? { row }

    func page(_ key: PageKey) -> [UInt8]? { tables.value(of: key.rowKey) }

    /// Passes the elements that are unexpired at `time` to `body`, up to about 1 MiB per call.
    ///
    /// - Returns: a description of the damage, or nil if all elements were read.
    func forEachPage(at time: UInt64, _ body: ([CollectionElement]) -> Void) -> String? {
        var (cursor, count): (UInt64, UInt64) = (0, 0)
        while true {
            let page: CollectionPage?
            do { page = try self.page(from: cursor, at: time) } catch {
                return "only \(count) elements are readable: \(error)"
            }
            guard let page else { return nil }
            if !page.elements.isEmpty { body(page.elements) }
            count += UInt64(page.elements.count)
            // After the last page, check the element count: a missing bucket reads as empty and causes no error.
            guard page.cursor == 0 || page.cursor == cursor else {
                cursor = page.cursor
                continue
            }
            return count == page.count ? nil : "\(count) elements were found instead of \(page.count)"
        }
    }

    private func page(from cursor: UInt64, at time: UInt64, count: Int = Self.pageElements) throws -> CollectionPage? {
        var batch = RequestBatch()
        batch.collection(.page, CollectionPage.arguments(key: key, cursor: cursor, count: count), tag: 0)
        let outcome = try batch.bytes.withUnsafeBytes { bytes in
            let request = try Request(bytes)
            guard case .collection(let command) = request.body else { preconditionFailure("it was just encoded") }
            return try CollectionEngine.run(command, in: request.slot, on: self, CommandContext(time: time))
        }
        // If the page is too large, retry with a single element, because an element near the size limit needs a page to
        // itself.
        if case .failure(let refusal) = outcome.result, refusal.code == .tooLarge, count > 1 {
            return try page(from: cursor, at: time, count: 1)
        }
        return try CollectionPage(OwnedReply(.result, value: try outcome.result.get(), type: row.kind.type))
    }
}
