import KVRequests
import KVScript

package struct ScriptSettings: Sendable {
    package var stepsMax = ScriptLimits.full.stepsMax
    package var millisecondsMax = ScriptLimits.full.millisecondsMax
    package var memoryBytesMax = ScriptLimits.full.bytesMax
    /// The maximum reply size for a script that runs on the leader, and for each command that the script calls.
    package var replyBytesMax = Limit.scriptReplyBytes.value
    /// The memory limit for a script that runs on an event loop; a script that needs more runs on the leader instead.
    package var loopBytesMax = Int.max
    package var loadedBytesMax = 32 << 20
    /// How long a listener trusts its cached scripts; SCRIPT FLUSH waits this long before it answers.
    package var leaseMilliseconds: Int64 = 100
    /// Whether a script that raises an error of its own loses its earlier writes and messages, unlike in Redis.
    package var rollsBackErrors = false

    /// The limits for a script that runs on the leader.
    var full: ScriptLimits {
        var limits = ScriptLimits.full
        (limits.stepsMax, limits.millisecondsMax, limits.bytesMax) = (stepsMax, millisecondsMax, memoryBytesMax)
        limits.replyBytesMax = replyBytesMax
        return limits
    }

    /// The limits for a script that runs on an event loop; the settings can lower these limits but not raise them.
    var brief: ScriptLimits {
        var limits = ScriptLimits.brief
        limits.stepsMax = min(limits.stepsMax, stepsMax)
        limits.millisecondsMax = min(limits.millisecondsMax, millisecondsMax)
        limits.bytesMax = min(limits.bytesMax, memoryBytesMax, loopBytesMax)
        return limits
    }

    var cancellable: ScriptLimits {
        var limits = full
        limits.stepsMax = ScriptLimits.cancellable.stepsMax
        limits.millisecondsMax = max(ScriptLimits.cancellable.millisecondsMax, millisecondsMax)
        return limits
    }

    /// The name of the setting that would raise this limit; nil if no setting would help.
    func name(for resource: ScriptResource, in limits: ScriptLimits) -> String? {
        switch resource {
        case .steps: limits.stepsMax >= stepsMax ? "limits.script_steps" : nil
        case .time: limits.millisecondsMax >= millisecondsMax ? "limits.script_time" : nil
        case .memory: limits.bytesMax >= memoryBytesMax ? "limits.script_memory" : nil
        case .reply: nil
        }
    }
}
