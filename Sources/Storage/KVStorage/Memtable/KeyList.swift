import CMemory
import Synchronization

/// A memtable's sorted entries in one block of memory.
///
/// Addresses are u32 offsets, so links take four bytes, and walking needs no reference counting or exclusivity checks.
///
/// One writer inserts (`Memtable`); any number of readers walk at the same time.
///
/// The list links each key once, through the node of its first version, called its *anchor*. Later versions form a
/// chain from the newest down to the anchor. Rewriting a key thus costs one search and does not lengthen the list.
/// Searches use a tree (`KeyList+Tree.swift`).
///
/// ```
/// node n, four-byte aligned
///   n             u32  anchor: next anchor (atomic; 0: none) · version: the next older one
///   n +  4        u32  key length; top bit: a version behind an anchor
///   n +  8        u32  row r: at the other end of the memory, away from what searches touch
///   n + 12        key
///
/// row r, four-byte aligned
///   r             u32  anchor: the newest version (0: itself) · version: the next newer one (0: none) (atomic)
///   r +  4        u32  sequence, relative to that of the first inserted entry (atomic)
///   r +  8        u32  value length; top two bits: kind (atomic)
///   r + 12        value
/// ```
///
/// 1. A node is filled completely, then linked with a releasing store; readers load links with acquiring loads. So
///    a reader that sees a node also sees its bytes.
/// 2. Nothing is ever removed or moved; the memory is freed with its memtable. A row changes only by `RowRewriting`.
/// 3. Entries are ordered by ascending key, then descending tag, so the newest version of a key comes first.
///
/// A reader at an old snapshot must step over each newer version of a key.
///
/// SAFETY: `base` is `Memtable`'s allocation; every offset was handed out by its writer below the allocation's end,
/// and the holder of a list holds the memtable.
struct KeyList {
    /// The offset of the list's head, a sentinel node that has no key.
    static let head: UInt32 = 64
    /// The size of a node without its key.
    static let nodeHeader = 12
    /// The size of a row without its value.
    static let rowHeader = 12
    /// A flag in a node's key length field; it is set for every version of a key except the first.
    static let versionBit: UInt32 = 1 << 31
    /// The offset at which the first entry's sequence is stored.
    static let sequenceOffset = 40
    /// The bit position of the `WriteKind` within a row's value length field.
    static let kindShift: UInt32 = 30

    let base: UnsafeMutableRawPointer

    /// The node's forward link.
    ///
    /// An anchor links to the next anchor, and a later version links to the next older version of its key.
    @inline(__always)
    func link(_ node: UInt32) -> UnsafeMutablePointer<Atomic<UInt32>> {
        (base + Int(node)).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    func row(_ node: UInt32) -> UnsafeMutableRawPointer {
        base + Int((base + Int(node)).load(fromByteOffset: 8, as: UInt32.self))
    }

    @inline(__always)
    func sequenceWord(of row: UnsafeMutableRawPointer) -> UnsafeMutablePointer<Atomic<UInt32>> {
        (row + 4).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    func lengthWord(of row: UnsafeMutableRawPointer) -> UnsafeMutablePointer<Atomic<UInt32>> {
        (row + 8).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// The link from an anchor to its newest version, or from a version to the next newer one.
    @inline(__always)
    func newerLink(_ node: UInt32) -> UnsafeMutablePointer<Atomic<UInt32>> {
        row(node).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// The anchor after this one; 0 if there is none.
    @inline(__always)
    func anchor(after anchor: UInt32) -> UInt32 { link(anchor).pointee.load(ordering: .acquiring) }

    /// The newest version of an anchor's key.
    @inline(__always)
    func newest(_ anchor: UInt32) -> UInt32 {
        let newest = newerLink(anchor).pointee.load(ordering: .acquiring)
        return newest == 0 ? anchor : newest
    }

    /// The next newer version of the same key, or 0.
    ///
    /// For an anchor, this walks down from the newest version.
    @inline(__always)
    private func newer(_ node: UInt32) -> UInt32 {
        var newer = newerLink(node).pointee.load(ordering: .acquiring)
        guard newer != 0, isAnchor(node) else { return newer }
        while true {
            let older = link(newer).pointee.load(ordering: .acquiring)
            if older == node { return newer }
            newer = older
        }
    }

    @inline(__always)
    private func keyLength(_ node: UInt32) -> UInt32 { (base + Int(node)).load(fromByteOffset: 4, as: UInt32.self) }

    @inline(__always)
    private func isAnchor(_ node: UInt32) -> Bool { keyLength(node) & Self.versionBit == 0 }

    @inline(__always)
    func key(_ node: UInt32) -> ByteView {
        ByteView(
            UnsafeRawPointer(base + (Int(node) &+ Self.nodeHeader)),
            Int(keyLength(node) & ~Self.versionBit)
        )
    }

    @inline(__always)
    func tag(_ node: UInt32) -> UInt64 {
        let row = row(node)
        let first = base.load(fromByteOffset: Self.sequenceOffset, as: UInt64.self)
        let above = sequenceWord(of: row).pointee.load(ordering: .relaxed)
        let kind = lengthWord(of: row).pointee.load(ordering: .relaxed) &>> Self.kindShift
        return EntryTag.make(first &+ UInt64(above), UInt8(truncatingIfNeeded: kind))
    }

    @inline(__always)
    func value(_ node: UInt32) -> ByteView {
        let row = row(node)
        return ByteView(
            UnsafeRawPointer(row + Self.rowHeader),
            Int(lengthWord(of: row).pointee.load(ordering: .relaxed) & (1 &<< Self.kindShift &- 1))
        )
    }

    // MARK: Walking

    /// The first entry; 0 if the list is empty.
    @inline(__always)
    func first() -> UInt32 {
        let anchor = anchor(after: Self.head)
        return anchor == 0 ? 0 : newest(anchor)
    }

    /// The last entry; 0 if the list is empty.
    func last() -> UInt32 {
        let anchor = lastAnchor()
        return anchor == Self.head ? 0 : anchor
    }

    /// The entry after `node`; 0 if there is none.
    @inline(__always)
    func entry(after node: UInt32) -> UInt32 {
        let next = anchor(after: node)
        return next == 0 || !isAnchor(node) ? next : newest(next)
    }

    /// The entry before `node`; 0 if there is none.
    @inline(__always)
    func entry(before node: UInt32) -> UInt32 {
        let newer = newer(node)
        if newer != 0 { return newer }
        let anchor = search(key(node), strictly: true).anchor
        return anchor == Self.head ? 0 : anchor
    }

    /// The anchor of a node's key, found in the same time however many versions the key has.
    @inline(__always)
    func oldestVersion(of node: UInt32) -> UInt32 {
        guard !isAnchor(node) else { return node }
        let older = link(node).pointee.load(ordering: .acquiring)
        return isAnchor(older) ? older : anchor(of: key(node))
    }

    /// The key's newest version at or below `tag` if that is newer than `node`, or else the previous key's anchor.
    func entry(before node: UInt32, wanting tag: UInt64) -> UInt32 {
        let wanted = version(of: oldestVersion(of: node), atMost: tag)
        if wanted != 0, self.tag(wanted) > self.tag(node) { return wanted }
        let anchor = search(key(node), strictly: true).anchor
        return anchor == Self.head ? 0 : anchor
    }

    // MARK: Searching

    /// The first entry that is not before (key, tag); 0 if there is none.
    @inline(__always)
    func firstNotBefore(_ key: ByteView, _ tag: UInt64) -> UInt32 {
        let (anchor, next, isFound) = search(key, strictly: false)
        if isFound { return version(of: anchor, notBefore: tag) }
        return next == 0 ? 0 : newest(next)
    }

    /// The anchor of `key`; 0 if the key is absent.
    @inline(__always)
    func anchor(of key: ByteView) -> UInt32 {
        if anchor(after: Self.head) == 0 { return 0 }
        let found = search(key, strictly: false)
        return found.isFound ? found.anchor : 0
    }

    /// The newest version of an anchor's key at or below `tag`; 0 if there is none.
    @inline(__always)
    func version(of anchor: UInt32, atMost tag: UInt64) -> UInt32 {
        var node = newest(anchor)
        while self.tag(node) > tag {
            if node == anchor { return 0 }
            node = entry(after: node)
        }
        return node
    }

    /// The key's newest version at or below `tag`.
    ///
    /// If all its versions are newer, the result is the first entry of the next key.
    @inline(__always)
    private func version(of anchor: UInt32, notBefore tag: UInt64) -> UInt32 {
        var node = newest(anchor)
        while self.tag(node) > tag {
            let isLast = node == anchor
            node = entry(after: node)
            if isLast { break }
        }
        return node
    }

    /// The last entry before (key, tag); 0 if there is none.
    func lastBefore(_ key: ByteView, _ tag: UInt64) -> UInt32 {
        let (anchorBefore, anchor, _) = search(key, strictly: true)
        let before = anchorBefore == Self.head ? 0 : anchorBefore
        guard anchor != 0, compareBytes(self.key(anchor), key) == 0 else { return before }
        // The anchor is the key's oldest version, and so sorts last. If even that version is newer than `tag`, return
        // it.
        if self.tag(anchor) > tag { return anchor }
        var found = before
        var node = newest(anchor)
        while self.tag(node) > tag {
            found = node
            node = entry(after: node)
        }
        return found
    }
}
