/// A weak reference to the router, for requests that may outlive their node.
///
/// Once an object has a weak reference, each of its retains and releases takes a slower path. Every request retains the
/// router, so this reference points to the router's `Owner` instead.
struct WeakRouter: Sendable {
    /// Holds the router for as long as the node exists.
    final class Owner: Sendable {
        fileprivate let router: Router

        init(_ router: Router) {
            self.router = router
            router.weakSelf = WeakRouter(owner: self)
        }
    }

    fileprivate(set) weak var owner: Owner?

    var value: Router? { owner?.router }
}
