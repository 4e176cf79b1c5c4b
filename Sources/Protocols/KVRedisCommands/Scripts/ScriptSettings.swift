import KVScript

/// The limits of scripts that an operator can set.
package struct ScriptSettings: Sendable {
    package var stepsMax = ScriptLimits.full.stepsMax
    package var millisecondsMax = ScriptLimits.full.millisecondsMax
    package var memoryBytesMax = ScriptLimits.full.bytesMax
    /// The longest reply of a script at the leader, and of each of its commands.
    package var replyBytesMax = ScriptLimits.full.replyBytesMax
    /// The memory limit of a run on an event loop; a script that needs more moves to the leader.
    package var loopBytesMax = Int.max
    package var loadedBytesMax = 32 << 20
    /// How long a listener trusts its cached scripts; SCRIPT FLUSH waits this long before it answers.
    package var leaseMilliseconds: Int64 = 100

    /// The limits of a run at the leader.
    var full: ScriptLimits {
        var limits = ScriptLimits.full
        (limits.stepsMax, limits.millisecondsMax, limits.bytesMax) = (stepsMax, millisecondsMax, memoryBytesMax)
        limits.replyBytesMax = replyBytesMax
        return limits
    }

    /// The limits of a run on an event loop, which the settings can only lower.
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
