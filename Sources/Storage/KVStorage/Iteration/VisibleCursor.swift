/// Filters a merge down to the keys that are visible at one sequence and lie within two bounds.
///
/// It yields each key's newest version at or below that sequence, unless the key is deleted or foreign.
///
/// When moving forward, the merge is positioned at the result. When moving backward, versions arrive oldest first, so
/// the merge must move past the result to identify it. The result is therefore copied into buffers.
final class VisibleCursor {
    private let merge: MergeCursor
    private let sequence: UInt64
    private let ranges: RangeTombstoneSet?
    private let foreign: ForeignRows?
    private let lower: [UInt8]?
    private let upper: [UInt8]?
    private let savedKey = GrowBuffer(capacity: 0)
    private let savedValue = GrowBuffer(capacity: 0)
    private var savedTag: UInt64 = 0
    private var isForward = true
    private(set) var isValid = false
    /// The number of deleted keys that this cursor has skipped.
    private(set) var skippedDeletions: UInt64 = 0

    init(
        _ merge: MergeCursor,
        sequence: UInt64,
        ranges: RangeTombstoneSet?,
        foreign: ForeignRows?,
        lower: [UInt8]?,
        upper: [UInt8]?
    ) {
        self.merge = merge
        self.sequence = sequence
        self.ranges = ranges
        self.foreign = foreign
        self.lower = lower
        self.upper = upper
    }

    var key: ByteView { isForward ? merge.key : savedKey.view }
    var value: ByteView { isForward ? merge.value : savedValue.view }
    /// Whether `value` is only a `ValueReference`.
    var isSeparated: Bool { EntryTag.isSeparated(isForward ? merge.tag : savedTag) }

    /// Leaves the current key, because its value cannot be read.
    func invalidate() { isValid = false }

    func seekToFirst() throws(StorageError) {
        isValid = false
        isForward = true
        if let lower {
            try lower.withView { (view) throws(StorageError) in try merge.seek(view, .max) }
        } else {
            try merge.seekToFirst()
        }
        savedKey.removeAll()
        try settleForward(skippingSaved: false)
    }

    func seekToLast() throws(StorageError) {
        isValid = false
        isForward = false
        if let upper {
            try upper.withView { (view) throws(StorageError) in try merge.seekBefore(view, .max) }
        } else {
            try merge.seekToLast()
        }
        try settleBackward()
    }

    /// Moves the cursor to the first key at or after `key`.
    func seek(_ key: ByteView) throws(StorageError) {
        if let lower, lower.withView({ compareBytes(key, $0) }) < 0 { return try seekToFirst() }
        isValid = false
        isForward = true
        try merge.seek(key, EntryTag.seek(sequence))
        try settleForward(skippingSaved: false)
    }

    /// Moves the cursor to the last key at or before `key`.
    func seekForPrevious(_ key: ByteView) throws(StorageError) {
        if let upper, upper.withView({ compareBytes(key, $0) }) >= 0 { return try seekToLast() }
        isValid = false
        isForward = false
        // Sequences start at 1, so (key, 0) sorts after every version of `key`.
        try merge.seekBefore(key, 0)
        try settleBackward()
    }

    func next() throws(StorageError) {
        guard isValid else { return }
        // If the step throws, the cursor stays invalid.
        isValid = false
        if isForward {
            savedKey.removeAll()
            savedKey.append(merge.key)
            try merge.skipOlderVersions()
        } else {
            // The cursor was moving backward, so the merge cursor is before all versions of the current key
            // (`savedKey`). Seek past those versions.
            isForward = true
            try merge.seek(savedKey.view, 0)
        }
        try settleForward(skippingSaved: true)
    }

    func previous() throws(StorageError) {
        guard isValid else { return }
        // If the step throws, the cursor stays invalid.
        isValid = false
        if isForward {
            isForward = false
            savedKey.removeAll()
            savedKey.append(merge.key)
            try merge.seekBefore(savedKey.view, .max)
        }
        try settleBackward()
    }

    /// Moves to the first entry that is visible, skipping all versions of `savedKey` if asked.
    private func settleForward(skippingSaved: Bool) throws(StorageError) {
        var isSkipping = skippingSaved
        while merge.isValid {
            let key = merge.key
            if isSkipping, compareBytes(key, savedKey.view) == 0 {
                try merge.skipOlderVersions()
                continue
            }
            if let upper, upper.withView({ compareBytes(key, $0) }) >= 0 { break }
            if let foreign, try skip(foreign) { continue }
            let tag = merge.tag
            if EntryTag.sequence(tag) > sequence {
                isSkipping = false
                try merge.next()
                continue
            }
            if EntryTag.holdsValue(tag), !isCovered(key, tag) {
                isValid = true
                return
            }
            savedKey.removeAll()
            savedKey.append(key)
            isSkipping = true
            skippedDeletions &+= 1
            try merge.skipOlderVersions()
        }
        isValid = false
    }

    /// Moves backward one key at a time until it finds a visible key.
    private func settleBackward() throws(StorageError) {
        while merge.isValid {
            if let lower, lower.withView({ compareBytes(merge.key, $0) }) < 0 { break }
            if let foreign, try skip(foreign) { continue }
            savedKey.removeAll()
            savedKey.append(merge.key)
            var isVisible = false
            while merge.isValid, compareBytes(merge.key, savedKey.view) == 0 {
                let tag = merge.tag
                if EntryTag.sequence(tag) <= sequence {
                    isVisible = EntryTag.holdsValue(tag) && !isCovered(merge.key, tag)
                    if isVisible {
                        savedValue.removeAll()
                        savedValue.append(merge.value)
                        savedTag = tag
                    }
                }
                try merge.retreat(toVersionAtMost: EntryTag.seek(sequence))
            }
            if isVisible {
                isValid = true
                return
            }
            skippedDeletions &+= 1
        }
        isValid = false
    }

    /// If the merge is at a foreign entry (see `RowSlots`), advances it in the current direction and returns true.
    @inline(never)
    private func skip(_ foreign: ForeignRows) throws(StorageError) -> Bool {
        guard foreign.contains(merge.key) else { return false }
        // If possible, seek past the whole run of foreign keys. A run can hold gigabytes of collection pages, which is
        // too much to read in one step of the iterator.
        switch (foreign.run(around: merge.key), isForward) {
        case (nil, true): try merge.next()
        case (nil, false): try merge.previous()
        case (let run?, true): try run.end.withView { (end) throws(StorageError) in try merge.seek(end, .max) }
        case (let run?, false):
            try run.start.withView { (start) throws(StorageError) in try merge.seekBefore(start, .max) }
        }
        return true
    }

    private func isCovered(_ key: ByteView, _ tag: UInt64) -> Bool {
        guard let ranges else { return false }
        return ranges.newestCovering(key, at: sequence) > EntryTag.sequence(tag)
    }
}
