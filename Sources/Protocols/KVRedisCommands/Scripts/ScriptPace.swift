import NIOCore

/// Runs the scripts of one event loop one after the other, and leaves the loop at least as much time as a long one took: heartbeats and other
/// clients are never behind more than one.
///
/// SENDABLE: touched on its event loop only.
final class ScriptPace: @unchecked Sendable {
    /// What scripts may take at a stretch, in nanoseconds: most are far shorter, and run without a break.
    private static let stretch: UInt64 = 1_000_000

    private let eventLoop: any EventLoop
    private var waiting = CircularBuffer<() -> Void>()
    private var isRunning = false

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Runs `script` when its turn comes: at once where none is before it.
    func run(_ script: @escaping () -> Void) {
        waiting.append(script)
        if !isRunning { resume() }
    }

    private func resume() {
        isRunning = true
        let begun = eventLoop.now.uptimeNanoseconds
        var spent: UInt64 = 0
        while spent < Self.stretch, let script = waiting.popFirst() {
            script()
            spent = eventLoop.now.uptimeNanoseconds - begun
        }
        guard spent >= Self.stretch else {
            isRunning = false
            return
        }
        eventLoop.scheduleTask(in: .nanoseconds(Int64(spent - Self.stretch))) { self.resume() }
    }
}
