/// Tells a tablet when each row expires, so that the tablet can index rows by expiry time.
///
/// The tablet can find expired rows (see `ExpiryScan`), but never removes them itself. That is the job of the tablet's
/// writer.
package struct RowExpiry: Sendable {
    /// Takes a row's key and value with their lengths, and returns its expiry time in milliseconds, or 0 for never.
    ///
    /// Flushes call this for every row, so it is a C function, which avoids retaining a closure context.
    package typealias Reader = @convention(c) (UnsafeRawPointer, Int, UnsafeRawPointer, Int) -> UInt64

    private let flags: TabletMark.Flags
    private let read: Reader

    /// Creates an expiry rule.
    ///
    /// A tablet is assumed to have no expiring rows unless at least one of the given flags is set in its mark.
    package init(flags: TabletMark.Flags, read: Reader) {
        self.flags = flags
        self.read = read
    }

    /// Whether a tablet with this mark may have rows that expire.
    package func applies(to mark: TabletMark) -> Bool { !mark.flags.isDisjoint(with: flags) }

    /// When an entry expires; 0 for never.
    @inline(__always)
    func moment(_ key: ByteView, _ tag: UInt64, _ value: ByteView) -> UInt64 {
        if EntryTag.kind(tag) == WriteKind.put { return moment(key, value) }
        return EntryTag.isSeparated(tag) ? moment(key, reference: value) : 0
    }

    /// When a row expires, given its value or only the head of that value.
    @inline(__always)
    func moment(_ key: ByteView, _ value: ByteView) -> UInt64 { read(key.base, key.count, value.base, value.count) }

    @inline(never)
    private func moment(_ key: ByteView, reference: ByteView) -> UInt64 {
        ValueReference(reference).map { moment(key, $0.head) } ?? 0
    }
}
