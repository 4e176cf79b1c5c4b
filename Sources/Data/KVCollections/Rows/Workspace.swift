import KVBase
package import KVRequests

/// The rows that a command has changed; nil removes a row.
package struct RowChanges {
    package var keys: [(key: Bytes, row: KeyRow?)] = []
    package var pages = PageChanges()
    /// How many revision numbers the command used as ids for new collections.
    package var idsUsed: UInt64 = 0
    /// The keyspace events of these changes; empty unless `CommandContext.recordsEvents` is set.
    package var events = KeyEvents()

    package init() {}

    package var isEmpty: Bool { keys.isEmpty && pages.isEmpty }
}

/// One command's view of the rows, which buffers the command's changes and enforces its limits.
///
/// The limits count bytes, not time, so every replica reaches them at the same point.
final class Workspace {
    let context: CommandContext
    /// The slot that all of the command's keys share; nil if the keys may span slots.
    let slot: Slot?
    let packedElementsMax: Int
    private(set) var changes = RowChanges()
    private(set) var workBytes = 0
    /// The peak total size of the changed pages.
    private(set) var changedBytesPeak = 0
    var allowance: Allowance
    private(set) var hasFoundDamage = false
    /// Whether a lookup that finds nothing also checks its bucket; writes skip that check, because most of theirs miss.
    var checksLookups = false
    private let rows: any CollectionRows
    private var heldBytes = 0

    init(_ rows: any CollectionRows, _ context: CommandContext, slot: Slot?, packedElementsMax: Int) {
        self.rows = rows
        self.context = context
        allowance = context.allowance
        self.slot = slot
        self.packedElementsMax = packedElementsMax
    }

    // MARK: Rows

    /// Returns a key's stored row, ignoring any changes that this command has made.
    func row(of key: Bytes) throws -> KeyRow? {
        let row = try rows.row(of: key)
        try spend((row?.bytes.count ?? 0) + CollectionFormat.accessWorkBytes)
        return row
    }

    /// Like `row(of:)`, but not charged to the command's work budget.
    ///
    /// Only some replicas call this method, and all replicas must count the same amount of work.
    func uncountedRow(of key: Bytes) throws -> KeyRow? { try rows.row(of: key) }

    func set(_ key: Bytes, to row: KeyRow?) { changes.keys.append((key, row)) }

    func page(_ key: PageKey) throws -> [UInt8]? {
        let page = if let changed = changes.pages[key] { changed } else { try rows.page(key) }
        try spend((page?.count ?? 0) + CollectionFormat.accessWorkBytes)
        return page
    }

    /// Returns a page for editing.
    ///
    /// If `isLent` is true, the page was moved out of `changes`. The caller must then put the page back before anything
    /// else reads it.
    func borrow(_ key: PageKey) throws -> (page: [UInt8]?, isLent: Bool) {
        let lent = changes.pages.lend(key)
        let page = if let lent { lent } else { try rows.page(key) }
        try spend((page?.count ?? 0) + CollectionFormat.accessWorkBytes)
        return (page, lent != nil)
    }

    /// Drops other references to a page, so that the caller can edit it in place.
    ///
    /// The caller must store the page with `set` afterwards.
    func release(_ key: PageKey) {
        if case .none = changes.pages.lend(key) { rows.willChange(key) }
    }

    func set(_ key: PageKey, to page: [UInt8]?) throws {
        changes.pages.set(key, to: page)
        changedBytesPeak = max(changedBytesPeak, changes.pages.byteCount)
        guard
            changes.pages.byteCount <= Limits.stagedCollectionBytesMax / 4 * 3
                || allowance.admits(rowBytes: changes.pages.byteCount)
        else {
            throw ServiceError.changesTooMuch
        }
    }

    /// An id that no collection of this slot has ever had.
    func makeID() -> UInt64 {
        changes.idsUsed += 1
        return context.revision + changes.idsUsed
    }

    /// Reports that a hash table does not match its members.
    func noteDamage() throws {
        hasFoundDamage = true
        if context.stopsAtDamage { throw ServiceError.damagedCollection }
    }

    // MARK: Limits

    /// Adds `bytes` to the command's work, which is measured in bytes read, and throws if the total exceeds a limit.
    @inline(__always)
    func spend(_ bytes: Int) throws {
        workBytes += bytes
        guard workBytes <= context.interruptionBytes else { throw Interruption.needsWorker }
        guard workBytes <= CollectionFormat.workBytesMax || allowance.admits(workBytes: workBytes) else {
            throw ServiceError.readsTooMuch
        }
    }

    /// Accounts for memory that stays allocated until the command ends, and throws if the total exceeds a limit.
    func hold(_ bytes: Int) throws {
        heldBytes += bytes + 64
        guard heldBytes <= CollectionFormat.heldBytesMax || allowance.admits(rowBytes: heldBytes) else {
            throw ServiceError.holdsTooMuch
        }
        guard heldBytes <= context.heldBytesMax else { throw Interruption.needsMemory }
        try spend(bytes + 64)
    }
}
