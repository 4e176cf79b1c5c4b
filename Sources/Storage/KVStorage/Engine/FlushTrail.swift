import Synchronization

/// Makes each checkpoint of a tablet share as much as possible with the previous one.
///
/// Compactions can replace many times more bytes than clients write. A checkpoint may therefore consist of the previous
/// one's files and those that were flushed since, instead of the tablet's present files. The trail keeps all these files
/// on the disk for as long as it lives. Thread-safe.
package final class FlushTrail: Sendable {
    struct Weak: Sendable {
        weak var trail: FlushTrail?
    }

    private typealias Files = [(level: Int, file: SSTableFile)]

    private struct State {
        /// The files of the last checkpoint.
        var version: Version?
        /// The files of the flushes that the last checkpoint lacks, with the last sequence of each flush.
        var flushes: [(lastSequence: UInt64, files: Files)] = []
        var flushedBytes: UInt64 = 0
        /// The flushes up to this sequence were given up, because they were larger than the whole tablet.
        var droppedThrough: UInt64?

        /// The size of the files of `present` that the last checkpoint lacks.
        func newBytes(in present: Version) -> UInt64 {
            let known = Set(version?.allFiles.map(\.file.metadata.number) ?? [])
            return FlushTrail.size(of: present.allFiles.filter { !known.contains($0.file.metadata.number) })
        }
    }

    private let state = Mutex(State())

    /// Starts to record the flushes of `tablet`; the first checkpoint must follow.
    package init(of tablet: Tablet) { tablet.background.withLock { $0.trails.append(Weak(trail: self)) } }

    /// The size of the files that a checkpoint of `tablet` would add now.
    package func addedBytes(of tablet: Tablet) -> UInt64 {
        let present = tablet.currentView.version
        return state.withLock { min($0.droppedThrough == nil ? $0.flushedBytes : .max, $0.newBytes(in: present)) }
    }

    /// Adds the files of a flush, after which the tablet has the version `present`.
    func record(_ files: [(level: Int, file: SSTableFile)], through sequence: UInt64, _ present: Version) {
        state.withLock { state in
            state.flushes.append((sequence, files))
            state.flushedBytes += Self.size(of: files)
            guard state.flushedBytes > present.levels.reduce(present.values.size, { $0 + $1.bytes }) else { return }
            (state.flushes, state.flushedBytes, state.droppedThrough) = ([], 0, sequence)
        }
    }

    /// Returns the files for a checkpoint with the same content as `flushed`.
    func advance(to flushed: FlushedState) -> Version {
        state.withLock { state in
            let added = state.flushes.filter { $0.lastSequence <= flushed.lastSequence }.flatMap(\.files)
            var version = flushed.version
            if let last = state.version, state.droppedThrough == nil, Self.size(of: added) < state.newBytes(in: version)
            {
                version = last.applying(removed: [], added: added)
            }
            state.flushes.removeAll { $0.lastSequence <= flushed.lastSequence }
            if state.droppedThrough ?? 0 <= flushed.lastSequence { state.droppedThrough = nil }
            (state.version, state.flushedBytes) = (version, state.flushedBytes - Self.size(of: added))
            return version
        }
    }

    private static func size(of files: Files) -> UInt64 { files.reduce(0) { $0 + $1.file.metadata.size } }
}
