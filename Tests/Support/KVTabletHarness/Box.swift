package import KVStorage

/// Collects the values passed to callbacks, for a test to inspect.
// SENDABLE: the simulator runs in one thread.
package final class Box<Value>: @unchecked Sendable {
    package var values: [Value] = []
    /// The last collected value.
    package var result: Value? {
        get { values.last }
        set { if let newValue { values.append(newValue) } }
    }

    package init() {}
}

/// The results of flushes and checkpoints.
package typealias MarkBox = Box<Result<TabletMark, StorageError>>
