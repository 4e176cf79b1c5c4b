import NIOCore

/// Runs the scripts of one event loop in sequence, and pauses after a long script for about as long as it ran.
///
/// Heartbeats and other clients therefore wait for at most one long script.
///
/// SENDABLE: used only on its event loop.
final class ScriptPace: @unchecked Sendable {
    /// How long scripts may run without a pause, in nanoseconds.
    private static let stretch: UInt64 = 1_000_000

    private let eventLoop: any EventLoop
    private var waiting = CircularBuffer<() -> Void>()
    private var isRunning = false

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Queues `script` behind the scripts that are already waiting; if there are none, it may run immediately.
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
