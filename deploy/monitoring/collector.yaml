# An OpenTelemetry Collector that offers Vesta's metrics to Prometheus and forwards its traces to Jaeger.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: "0.0.0.0:4317"}
      http: {endpoint: "0.0.0.0:4318"}

exporters:
  prometheus:
    endpoint: 0.0.0.0:8889
    # Exemplars need OpenMetrics.
    enable_open_metrics: true
    # A stopped node's series disappear after four missed exports.
    metric_expiration: 1m
    without_scope_info: true
  otlp_grpc:
    endpoint: jaeger:4317
    tls: {insecure: true}

service:
  pipelines:
    metrics: {receivers: [otlp], exporters: [prometheus]}
    traces: {receivers: [otlp], exporters: [otlp_grpc]}
