internal import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol

/// A running span of the shell's tracer, which reads the clock itself.
package struct TraceSpan {
    /// For the span's children; nil if the tracer does not speak W3C Trace Context.
    var traceparent: Traceparent?
    /// Ends the span, with the code of the failure if there was one.
    var end: (_ failure: String?) -> Void

    package init(traceparent: Traceparent?, end: @escaping (_ failure: String?) -> Void) {
        self.traceparent = traceparent
        self.end = end
    }
}

/// The spans of requests that have a `traceparent`: forward, decide, flush and commit.
package final class RequestSpans {
    let start: (_ name: String, _ parent: Traceparent) -> TraceSpan
    /// Spans that end when their caller is answered.
    private var waiting: [Origin.Caller: TraceSpan] = [:]

    package init(start: @escaping (_ name: String, _ parent: Traceparent) -> TraceSpan) { self.start = start }

    /// Starts a span that lasts until the request's answer, or until the request goes to another node.
    /// - Returns: the parent for spans within it; nil if the request is not traced.
    @discardableResult
    func startUntilAnswer(_ name: String, of pending: OpenRequest) -> Traceparent? {
        guard let parent = pending.request.traceparent else { return nil }
        let span = start(name, parent)
        waiting.updateValue(span, forKey: pending.origin.caller)?.end("rerouted")
        return span.traceparent ?? parent
    }

    func answered(_ origin: Origin, _ response: Response) {
        guard let span = waiting.removeValue(forKey: origin.caller) else { return }
        if case .failed(let failure) = response { span.end(failure.failure.code.rawValue) } else { span.end(nil) }
    }
}
