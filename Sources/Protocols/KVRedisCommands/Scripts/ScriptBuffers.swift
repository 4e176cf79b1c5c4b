import NIOCore

/// The memory in which a script's commands are translated; one script after the other reuses it.
final class ScriptBuffers {
    let capture = Capture()
    /// The current command's reply, unless Lua gets it as a value.
    var output = ByteBuffer()
    /// The commands of the current or last run.
    var tally = CallTally()

    init() { capture.isSingle = true }
}
