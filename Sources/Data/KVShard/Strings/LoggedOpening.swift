package import KVCollections
import KVRequests

/// A long string that a read in the log has opened, as the read found it.
///
/// Other commands of the read's entry may change the string, so no snapshot shows this state. It consists of the rows
/// before the entry, and of the changes that were staged before the read.
package struct LoggedOpening: Sendable {
    /// The bytes that the reply must deliver.
    package let listing: Listing
    let row: KeyRow
    let pages: PageChanges

    /// The rows of the string, given the shard's rows before the entry.
    func rows(over stored: any CollectionRows) -> any CollectionRows { Rows(opening: self, stored: stored) }

    private struct Rows: CollectionRows {
        let opening: LoggedOpening
        let stored: any CollectionRows

        func row(of key: Bytes) -> KeyRow? { opening.row }
        func page(_ key: PageKey) throws -> [UInt8]? { try opening.pages[key] ?? stored.page(key) }
    }
}

extension ShardStateMachine {
    /// The openings of an entry that is prepared but not written, by the ordinals of their commands.
    @inline(never)
    func addOpenings(to all: inout [UInt32: (LoggedOpening, ShardReader<Store>)]) {
        let before = readerOfNow
        for answer in entry.replies where answer.outcome == .opened {
            all[answer.ordinal] = entry.collections.openings.map { ($0[Int(answer.integer)], before) }
        }
    }
}
