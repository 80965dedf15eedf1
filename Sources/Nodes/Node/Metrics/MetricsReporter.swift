internal import CoreMetrics
internal import HoldfastPrimitives

/// Copies a node's metrics to the application's swift-metrics backend once a second, so that requests pay nothing
/// for them.
actor MetricsReporter {
    private struct Series: Hashable {
        var name: String
        var labels: [String: String]

        var dimensions: [(String, String)] { labels.sorted { $0.key < $1.key }.map { ($0.key, $0.value) } }
    }

    private let factory: any MetricsFactory
    /// A label of every series, as one process may run several nodes.
    private let node: NodeID
    private var gauges: [Series: Gauge] = [:]
    private var counters: [Series: (counter: FloatingPointCounter, total: Double)] = [:]

    /// Nil if the application has no backend.
    init?(node: NodeID) {
        let factory = MetricsSystem.factory
        if factory is NOOPMetricsHandler { return nil }
        self.factory = factory
        self.node = node
    }

    /// Runs until the node stops or the task is cancelled.
    func run(_ node: Node) async {
        while let measurements = await node.measurements() {
            report(measurements)
            do { try await Task.sleep(for: .seconds(1)) } catch { break }
        }
        setGauges([:])
    }

    private func report(_ measurements: NodeMeasurements) {
        var levels: [Series: Double] = [:]
        for metric in MetricDefinition<NodeMeasurements>.ofNode {
            for (series, value) in (metric.samples(measurements) ?? []).flatMap({ values(of: $0, in: metric) }) {
                if metric.type == .gauge { levels[series] = value } else { raise(series, to: value) }
            }
        }
        setGauges(levels)
    }

    /// swift-metrics cannot take a histogram's buckets, so they become counters with Prometheus' names.
    private func values(of sample: MetricSample, in metric: MetricDefinition<NodeMeasurements>) -> [(Series, Double)] {
        func series(_ suffix: String = "", upTo bound: String? = nil) -> Series {
            var labels = ["node": node.description]
            labels["le"] = bound
            return Series(name: metric.name + suffix, labels: labels.merging(zip(metric.labels, sample.labels)) { $1 })
        }
        switch sample.value {
        case .whole(let value): return [(series(), Double(value))]
        case .fraction(let value): return [(series(), value)]
        case .histogram(let bounds, let counts, let sum):
            var total = 0.0
            let buckets = zip(bounds.map(\.description) + ["+Inf"], counts).map { bound, count in
                total += Double(count)
                return (series("_bucket", upTo: bound), total)
            }
            return buckets + [(series("_sum"), sum), (series("_count"), total)]
        }
    }

    private func raise(_ series: Series, to total: Double) {
        let (counter, reported) =
            counters[series]
            ?? (FloatingPointCounter(label: series.name, dimensions: series.dimensions, factory: factory), 0)
        if total > reported { counter.increment(by: total - reported) }
        counters[series] = (counter, total)
    }

    /// Removes all other gauges, such as that of a problem that has ended.
    private func setGauges(_ levels: [Series: Double]) {
        for (series, gauge) in gauges where levels[series] == nil {
            // Some backends keep the last value of a destroyed gauge.
            gauge.record(0)
            gauge.destroy()
            gauges[series] = nil
        }
        for (series, level) in levels {
            let gauge = gauges[series] ?? Gauge(label: series.name, dimensions: series.dimensions, factory: factory)
            gauge.record(level)
            gauges[series] = gauge
        }
    }
}
