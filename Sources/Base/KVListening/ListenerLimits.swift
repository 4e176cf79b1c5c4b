import NIOCore
import Synchronization

/// The limits of a listener that an operator can change while it runs; thread-safe.
package final class ListenerLimits: Sendable {
    private let slow = Atomic<UInt64>(0)
    private let pipeline = Atomic(1_024)
    private let idle = Atomic<Int64>(0)
    private let input = Atomic<Int64>(0)
    private let write = Atomic<Int64>(0)

    package let slowLines = LogLineLimit()

    package init(idleTimeout: Duration = .zero, inputTimeout: Duration, writeTimeout: Duration) {
        (self.idleTimeout, self.inputTimeout, self.writeTimeout) = (idleTimeout, inputTimeout, writeTimeout)
    }

    /// Requests that take at least this long are logged as slow; 0 turns that off.
    package var slowNanoseconds: UInt64 {
        get { slow.load(ordering: .relaxed) }
        set { slow.store(newValue, ordering: .relaxed) }
    }

    /// The maximum number of unanswered requests in a pipeline.
    package var pipelineMax: Int {
        get { pipeline.load(ordering: .relaxed) }
        set { pipeline.store(newValue, ordering: .relaxed) }
    }

    package var idleTimeout: Duration {
        get { .nanoseconds(idle.load(ordering: .relaxed)) }
        set { idle.store(TimeAmount(newValue).nanoseconds, ordering: .relaxed) }
    }

    /// How long a client may take to send a request.
    package var inputTimeout: Duration {
        get { .nanoseconds(input.load(ordering: .relaxed)) }
        set { input.store(TimeAmount(newValue).nanoseconds, ordering: .relaxed) }
    }

    /// How long a client may leave an answer unread.
    package var writeTimeout: Duration {
        get { .nanoseconds(write.load(ordering: .relaxed)) }
        set { write.store(TimeAmount(newValue).nanoseconds, ordering: .relaxed) }
    }

    package func follow(_ other: ListenerLimits) {
        (slowNanoseconds, pipelineMax) = (other.slowNanoseconds, other.pipelineMax)
        (idleTimeout, inputTimeout, writeTimeout) = (other.idleTimeout, other.inputTimeout, other.writeTimeout)
    }
}
