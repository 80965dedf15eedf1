/// One metric of `/metrics`, swift-metrics and `docs/reference/metrics.md`. Values are in base units, and labels from
/// fixed sets.
package struct MetricDefinition<Source>: Sendable {
    package typealias Sample = MetricSample

    package let name: String
    package let type: MetricType
    package let labels: [String]
    package let meaning: String
    /// What to look out for, unless a `ProblemType` covers it. A complete sentence, or empty.
    package let concern: String
    /// Nil: not known now.
    package let samples: @Sendable (Source) -> [Sample]?

    package init(
        _ name: String, _ type: MetricType, _ labels: [String], _ meaning: String, concern: String = "",
        samples: @escaping @Sendable (Source) -> [Sample]?
    ) {
        self.name = name
        self.type = type
        self.labels = labels
        self.meaning = meaning
        self.concern = concern
        self.samples = samples
    }

    /// One number.
    package init(
        _ name: String, _ type: MetricType, _ meaning: String, concern: String = "",
        _ value: @escaping @Sendable (Source) -> (some BinaryInteger & Sendable)?
    ) {
        self.init(name, type, [], meaning, concern: concern) { value($0).map { [Sample(value: $0)] } }
    }

}

package enum MetricType: String, Sendable { case counter, gauge, histogram }

package struct MetricSample {
    /// In the order of the metric's labels.
    package var labels: [String] = []
    package var value: Value

    package enum Value {
        case whole(Int)
        case fraction(Double)
        case histogram(bounds: [Double], counts: [UInt64], sum: Double)
    }

    package init(_ labels: [String], _ value: Value) {
        self.labels = labels
        self.value = value
    }
    package init(_ labels: String..., value: some BinaryInteger) { self.init(labels, .whole(Int(clamping: value))) }
}
