import Glibc
import KVPosix
import Logging
import Synchronization

/// Writes lines to standard error and waits for nobody who reads them.
///
/// 1. A line is written at once where the system takes it without waiting.
/// 2. Where it does not (a log collector that hangs, a terminal that was stopped), lines queue, and a thread of their own writes them in
///    their order until nothing waits.
/// 3. What is past the queue's bound is dropped, and counted: the log says so when it goes on.
///
/// Any thread.
enum StandardError {
    private struct State {
        /// Whether the thread writes: then everything goes through the queue.
        var isBehind = false
        var waiting: [[UInt8]] = []
        var waitingBytes = 0
        var dropped: UInt64 = 0
        /// How many of the dropped the log has told of.
        var told: UInt64 = 0
    }

    private static let waitingBytesMax = 1 << 20
    /// So much fits where the system says that there is room (a page of a pipe).
    private static let pieceBytes = 4_096
    private static let state = Mutex(State())
    private static let writer = ThreadWorkerPool(name: "log", count: 1)

    /// How many lines nobody read in time.
    static var droppedLines: UInt64 { state.withLock(\.dropped) }

    static func write(_ text: String) {
        let bytes = [UInt8](text.utf8)
        let isNew = state.withLock { state -> Bool in
            let rest = state.isBehind ? bytes[...] : writeWithoutWaiting(bytes[...])
            guard !rest.isEmpty else { return false }
            guard state.waitingBytes + rest.count <= waitingBytesMax else {
                state.dropped += 1
                return false
            }
            state.waiting.append([UInt8](rest))
            state.waitingBytes += rest.count
            defer { state.isBehind = true }
            return !state.isBehind
        }
        guard isNew else { return }
        _ = finishesAtExit
        writer.submit { catchUp() }
    }

    /// Gives who reads a last second before the process ends.
    private static let finishesAtExit: Void = {
        atexit { for _ in 0..<100 where StandardError.state.withLock(\.isBehind) { usleep(10_000) } }
    }()

    /// Writes as much as the system takes at once; what is left.
    private static func writeWithoutWaiting(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var rest = bytes
        while !rest.isEmpty {
            var descriptor = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
            guard poll(&descriptor, 1, 0) > 0 else { return rest }
            guard let written = writePiece(rest.prefix(pieceBytes)) else { return [] }
            rest = rest.dropFirst(written)
        }
        return rest
    }

    private static func catchUp() {
        while true {
            let (lines, untold) = state.withLock { state in
                let lines = state.waiting
                state.waiting = []
                state.waitingBytes = 0
                let untold = lines.isEmpty ? state.dropped - state.told : 0
                state.told += untold
                // What tells of the dropped goes through here, too.
                state.isBehind = !lines.isEmpty || untold > 0
                return (lines, untold)
            }
            if untold > 0 {
                Logger(label: "kvnode").warning(
                    "log lines were dropped: standard error was not read fast enough",
                    metadata: ["lines": "\(untold)"]
                )
            } else if lines.isEmpty {
                return
            }
            for line in lines {
                var rest = line[...]
                while !rest.isEmpty, let written = writePiece(rest) { rest = rest.dropFirst(written) }
            }
        }
    }

    /// How much was written; nil where nobody reads what it says: there is nobody to tell.
    private static func writePiece(_ bytes: ArraySlice<UInt8>) -> Int? {
        while true {
            let written = bytes.withUnsafeBytes { Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count) }
            if written > 0 { return written }
            if written < 0, errno == EINTR { continue }
            guard written < 0, errno == EAGAIN else { return nil }
            // Whoever shares it has made it one that does not wait.
            var descriptor = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
            poll(&descriptor, 1, 1_000)
        }
    }
}
