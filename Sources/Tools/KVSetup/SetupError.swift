/// A reason why a set-up cannot be made, changed or installed, in words for the operator.
package struct SetupError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
