/// A variable that a node's callback can set.
// SENDABLE: the simulator runs in one thread.
final class Captured<Value>: @unchecked Sendable {
    var value: Value

    init(_ value: Value) { self.value = value }
}
