/// Keeps an answer open whose parts are still being read; the answer is released with the last reference to its handle.
///
/// Thread-safe. See docs/design/answers.md.
package final class AnswerHandle: Sendable, Equatable {
    package let id: Int64
    private let release: @Sendable () -> Void

    package init(id: Int64, release: @escaping @Sendable () -> Void) { (self.id, self.release) = (id, release) }

    deinit { release() }

    package static func == (one: AnswerHandle, other: AnswerHandle) -> Bool { one === other }
}
