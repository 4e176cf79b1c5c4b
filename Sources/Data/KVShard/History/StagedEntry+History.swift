import KVBase
import KVRequests
package import KVStorage

// Every replica records an entry's changes while staging them, and writes them as history rows in the same batch.

extension StagedEntry {
    /// Records a change under the current staged revision.
    @inline(__always)
    mutating func recordChange(_ kind: RecordedChange.Kind, _ key: UnsafeRawBufferPointer, type: ValueType = .string) {
        guard mark.flags.contains(.keepsHistory), Database(of: key) != .system else { return }
        recordedChanges.append(kind.rawValue | type.rawValue << 4)
        recordedChanges.append(varint: mark.revision - baseRevision)
        recordedChanges.append(lengthPrefixed: key)
    }

    /// Puts the recorded changes into the batch, at the end of an entry.
    mutating func writeHistoryRows() {
        recordedChanges.withUnsafeBytes { changes in
            var (reader, start) = (ByteReader(changes), 0)
            while changes.count - start > HistoryFormat.rowBytes,
                let change = try? RecordedChange(&reader, base: baseRevision, span: .max), !reader.isAtEnd
            {
                guard reader.offset - start >= HistoryFormat.rowBytes else { continue }
                writeRow(UnsafeRawBufferPointer(rebasing: changes[start..<reader.offset]), through: change.revision)
                start = reader.offset
            }
            writeRow(UnsafeRawBufferPointer(rebasing: changes[start...]), through: mark.revision)
        }
    }

    private mutating func writeRow(_ changes: UnsafeRawBufferPointer, through revision: UInt64) {
        historyHeader.removeAll(keepingCapacity: true)
        historyHeader.append(varint: mark.loggedTime)
        historyHeader.append(varint: mark.history.addedBytes)
        historyHeader.append(varint: revision - baseRevision)
        historyHeader.withUnsafeBytes { header in
            withUnsafeBytes(of: revision.bigEndian) { batch.put(HistoryFormat.prefix, $0, header, changes, .empty) }
        }
        hashLastRow(keyCount: HistoryFormat.keyBytes, valueCount: historyHeader.count + changes.count)
        if mark.history.keptBytes == 0 { mark.history.oldestTime = mark.loggedTime }
        var bytes = HistoryFormat.keyBytes + historyHeader.count + changes.count
        if mark.history.countedSlots > 0, let slots = mark.slots {
            bytes = bytes * Int(mark.history.countedSlots) / slots.count
        }
        mark.history.addedBytes += UInt64(bytes)
    }

    /// Stages an order to start, trim or stop the history.
    mutating func obey(_ order: HistoryOrder, encodedAs fields: UnsafeRawBufferPointer) -> StagedReply {
        let (before, isOn) = (mark.history, mark.flags.contains(.keepsHistory))
        switch order.action {
        case .stop where order.generation > before.generation:
            mark.dropHistory(in: &batch)
            mark.history.generation = order.generation
            recordedChanges.removeAll()
        case .keep where order.generation > before.generation:
            if !isOn { mark.history.start = mark.revision }
            mark.history.generation = order.generation
            mark.flags.insert(.keepsHistory)
        case .trim(let through, let trimmedBytes, let oldestTime)
        where isOn && order.generation == before.generation && through > before.start && through <= baseRevision:
            batch.deleteRange(HistoryFormat.key(before.start), HistoryFormat.key(through + 1))
            (mark.history.start, mark.history.trimmedBytes) = (through, trimmedBytes)
            mark.history.oldestTime = mark.history.keptBytes == 0 ? 0 : oldestTime
        default: return StagedReply(outcome: .absent)
        }
        var hash = ContentHash(mark.chainedHash)
        hash.add(fields)
        mark.chainedHash = hash.value
        return StagedReply(outcome: .done)
    }
}

extension TabletMark {
    /// Adds the deletion of the change history to `batch`, and clears the history's state in this mark.
    ///
    /// The caller must write the batch together with this mark.
    package mutating func dropHistory(in batch: inout WriteBatch) {
        if flags.contains(.keepsHistory) { batch.deleteRange([HistoryFormat.prefix], [HistoryFormat.end]) }
        flags.remove(.keepsHistory)
        history = HistoryMark()
    }

    /// Restarts the history at the current revision, so that every earlier position counts as compacted.
    package mutating func restartHistory(in batch: inout WriteBatch) {
        guard flags.contains(.keepsHistory) else { return }
        batch.deleteRange([HistoryFormat.prefix], [HistoryFormat.end])
        (history.start, history.trimmedBytes, history.oldestTime) = (revision, history.addedBytes, 0)
    }
}

extension RecordedChange.Kind {
    /// Determines the kind of change that a single-key write makes.
    ///
    /// Pass nil for `expiresAt` if the write removes the key.
    @inline(__always)
    init(_ operation: Operation, expiresAt: UInt64?) {
        if let expiresAt {
            self = operation != .expire ? .set : expiresAt == 0 ? .persist : .expire
        } else {
            self = operation == .sweep ? .expired : operation == .evict ? .evicted : .del
        }
    }
}
