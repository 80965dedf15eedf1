internal import HoldfastClient
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import Tracing

extension RequestSpans {
    /// Sends the engine's spans to the program's tracer.
    convenience init(_ tracer: any Tracer, node: NodeID) {
        self.init { name, parent in
            let span = tracer.startAnySpan(name, context: tracer.context(of: parent))
            span.attributes.set("holdfast.node", value: .int64(Int64(node.rawValue)))
            return TraceSpan(traceparent: tracer.traceparent(of: span.context)) { failure in
                if let failure { span.setStatus(SpanStatus(code: .error, message: failure)) }
                span.end()
            }
        }
    }
}
