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
    /// A page's key, and the result of looking it up in the changes, so that reading and writing it take one search.
    struct Address {
        fileprivate let key: PageKey
        /// The page's position in the changes; nil if the command had not changed the page.
        fileprivate let position: Int?
    }

    /// The limit on `unchangedPages`, which suffices for one path through a tree.
    private static let unchangedPagesMax = 8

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
    /// See `RequestFlags.trimsInPlace`.
    var trimsInPlace = false
    private let rows: any CollectionRows
    private var heldBytes = 0
    /// Pages that were borrowed and returned without a change, such as the branches above a stream's state.
    private var unchangedPages = PageChanges()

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

    func page(_ key: PageKey) throws -> [UInt8]? { try page(at: address(of: key)) }

    func set(_ key: PageKey, to page: [UInt8]?) throws {
        changes.pages.set(key, to: page)
        try checkChangedBytes()
    }

    /// Looks a page up in the changes; the address is valid until the page is set.
    @inline(__always)
    func address(of key: PageKey) -> Address { Address(key: key, position: changes.pages.locate(key)) }

    @inline(__always)
    func page(at address: Address) throws -> [UInt8]? {
        let page =
            if let position = address.position { changes.pages.page(at: position) } else { try rows.page(address.key) }
        try spend((page?.count ?? 0) + CollectionFormat.accessWorkBytes)
        return page
    }

    /// Returns a page for editing.
    ///
    /// The caller must pass the page to `set` or `giveBack` before anything else reads it. If `willChange` is set, a
    /// cache may drop its reference to the page.
    @inline(__always)
    func borrow(_ address: Address, willChange: Bool) throws -> [UInt8]? {
        guard let position = address.position else { return try borrowStored(address.key, willChange: willChange) }
        let page = changes.pages.lend(at: position)
        try spend((page?.count ?? 0) + CollectionFormat.accessWorkBytes)
        return page
    }

    /// The bookmarks that were last set with a page.
    @inline(__always)
    func bookmarks(at address: Address) -> Bookmarks {
        if let position = address.position { changes.pages.bookmarks(at: position) } else { Bookmarks() }
    }

    @inline(never)
    private func borrowStored(_ key: PageKey, willChange: Bool) throws -> [UInt8]? {
        let page =
            if let position = unchangedPages.locate(key) { unchangedPages.page(at: position) } else {
                try rows.page(key)
            }
        try spend((page?.count ?? 0) + CollectionFormat.accessWorkBytes)
        if willChange { rows.willChange(key) }
        return page
    }

    /// Returns a borrowed page that has not changed.
    func giveBack(_ page: Page, to address: Address) throws {
        guard address.position == nil else { return try set(at: address, to: page.bytes, page.bookmarks) }
        guard unchangedPages.count < Self.unchangedPagesMax, unchangedPages.locate(address.key) == nil else { return }
        unchangedPages.set(address.key, to: page.bytes)
    }

    /// Drops other references to a page, so that the caller can edit it in place.
    ///
    /// The caller must store the page with `set` afterwards.
    @inline(__always)
    func release(_ address: Address) {
        if let position = address.position {
            _ = changes.pages.lend(at: position)
        } else {
            rows.willChange(address.key)
        }
    }

    @inline(__always)
    func set(at address: Address, to page: consuming [UInt8]?, _ bookmarks: Bookmarks = .init()) throws {
        guard let position = address.position else { return try set(address.key, to: page) }
        changes.pages.set(at: position, to: page, bookmarks)
        try checkChangedBytes()
    }

    @inline(__always)
    private func checkChangedBytes() throws {
        changedBytesPeak = max(changedBytesPeak, changes.pages.byteCount)
        guard
            Limit.entryPageBytes.admits(changes.pages.byteCount, under: Limit.entryPageBytes.value / 4 * 3)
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
        guard Limit.commandReadBytes.admits(workBytes) || allowance.admits(workBytes: workBytes) else {
            throw ServiceError.readsTooMuch
        }
    }

    /// Accounts for memory that stays allocated until the command ends, and throws if the total exceeds a limit.
    func hold(_ bytes: Int) throws {
        heldBytes += bytes + 64
        guard Limit.commandHeldBytes.admits(heldBytes) || allowance.admits(rowBytes: heldBytes) else {
            throw ServiceError.holdsTooMuch
        }
        guard heldBytes <= context.heldBytesMax else { throw Interruption.needsMemory }
        try spend(bytes + 64)
    }
}
