/// The source of a Lua 5.1 script or library.
package struct Script: Sendable {
    package let source: [UInt8]
    /// Identifies the source, so that it is compiled only once for each Lua state.
    package let digest: [UInt8]
    /// Whether the source registers functions instead of returning a result.
    package let isLibrary: Bool

    package init(_ source: [UInt8], digest: String, isLibrary: Bool = false) {
        (self.source, self.digest, self.isLibrary) = (source, Array(digest.utf8), isLibrary)
    }

    /// The script's name in error messages.
    package var name: String { String(chunkName.dropFirst()) }
    /// The name in the form that Lua expects.
    var chunkName: String { isLibrary ? "@user_function" : "@user_script" }
}

/// A request to compile or run a script, with its arguments and limits.
package struct ScriptJob {
    package enum Task {
        /// Only checks the syntax.
        case compile
        case evaluate
        /// Runs a library, and reports each of its functions to the delegate.
        case register
        /// Calls a function of a library.
        case call(String)
    }

    package var script: Script
    package var task: Task
    package var words: ScriptWords
    /// Whether the result is encoded in RESP3 instead of RESP2.
    package var isRESP3 = false
    /// The seed of `math.random`.
    package var seed: UInt64 = 0
    package var limits = ScriptLimits.brief

    package init(_ script: Script, _ task: Task, _ words: ScriptWords = ScriptWords()) {
        (self.script, self.task, self.words) = (script, task, words)
    }
}

/// The resources that one run may use; a script cannot catch the error for exceeding a limit.
package struct ScriptLimits: Sendable {
    /// Each Lua instruction counts as one step.
    ///
    /// Library functions are charged in proportion to their work.
    package var stepsMax: Int
    /// Limits processor time, because a single Lua instruction can take long.
    package var millisecondsMax: Int
    /// The script's memory limit, which also counts garbage that has not been collected yet.
    package var bytesMax = 128 << 20
    package var replyBytesMax = 16 << 20

    /// The limits for a script that runs on an event loop, where it must not delay heartbeats.
    package static let brief = ScriptLimits(stepsMax: 2_000_000, millisecondsMax: 250)
    /// The limits for a script that runs on a worker thread.
    package static let full = ScriptLimits(stepsMax: 50_000_000, millisecondsMax: 2_000)
    /// The limits for a script that runs on a dedicated thread and can be cancelled.
    package static let cancellable = ScriptLimits(stepsMax: .max, millisecondsMax: 30_000)
}

package enum ScriptResult: Equatable, Sendable {
    /// The result in RESP.
    case returned([UInt8])
    /// The source does not compile.
    case malformed(String)
    /// The script raised an uncaught error.
    ///
    /// The message starts with the error code, and `line` is 0 if unknown.
    case failed(String, line: Int)
    /// The delegate ended the run.
    case interrupted
    case exceeded(ScriptResource, line: Int)
}

package enum ScriptResource: Sendable {
    case steps
    case time
    case memory
    case reply

    /// The limit with its unit.
    package func limit(in limits: ScriptLimits) -> String {
        switch self {
        case .steps: "\(limits.stepsMax) steps"
        case .time: "\(limits.millisecondsMax) ms of processor time"
        case .memory: "\(limits.bytesMax) bytes of memory"
        case .reply: "\(limits.replyBytesMax) bytes in a reply"
        }
    }
}
