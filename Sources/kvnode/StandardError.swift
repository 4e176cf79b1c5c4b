import Glibc
import KVPosix
import Logging
import Synchronization

/// Writes lines to standard error without blocking.
///
/// If a write would block, for example on a hung log collector, lines are queued for a background thread. If the queue
/// is full, lines are dropped, and their number is logged later. Thread-safe.
enum StandardError {
    private struct State {
        /// Whether the background thread is writing; all lines then go through the queue.
        var isBehind = false
        var waiting: [[UInt8]] = []
        var waitingBytes = 0
        var dropped: UInt64 = 0
        /// The number of dropped lines that have been reported.
        var told: UInt64 = 0
    }

    private static let waitingBytesMax = 1 << 20
    /// A writable pipe accepts one page without blocking.
    private static let pieceBytes = 4_096
    private static let state = Mutex(State())
    private static let writer = ThreadWorkerPool(name: "log", count: 1)

    /// The number of lines dropped because the queue was full.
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

    /// Gives the queue up to a second to drain at exit.
    private static let finishesAtExit: Void = {
        atexit { for _ in 0..<100 where StandardError.state.withLock(\.isBehind) { usleep(10_000) } }
    }()

    /// Writes as much as possible without blocking, and returns the rest.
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
                // The report about dropped lines also goes through the queue.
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

    /// Returns the number of bytes written, or nil after an error, which cannot be reported anywhere.
    private static func writePiece(_ bytes: ArraySlice<UInt8>) -> Int? {
        while true {
            let written = bytes.withUnsafeBytes { Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count) }
            if written > 0 { return written }
            if written < 0, errno == EINTR { continue }
            guard written < 0, errno == EAGAIN else { return nil }
            // Another process that shares the descriptor has made it non-blocking.
            var descriptor = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
            poll(&descriptor, 1, 1_000)
        }
    }
}
