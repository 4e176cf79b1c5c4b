import NIOCore

/// The memory in which a script's commands are translated; one script after the other reuses it.
final class ScriptBuffers {
    /// The positions of the current command's arguments.
    var ranges: [ArgumentRange] = []
    let capture = Capture()
    /// The current command's reply.
    var output = ByteBuffer()

    init() { capture.isSingle = true }

    /// Drops what the script has left, and frees large buffers.
    func endRun() {
        capture.reuse()
        if ranges.capacity > 1_024 { ranges = [] }
        if output.capacity > RedisSession.keptBytesMax { output = ByteBuffer() }
    }
}
