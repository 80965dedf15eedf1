# For the Prometheus Operator and deploy/kubernetes. Needs a token with the role `read`:
#   kubectl create secret generic holdfast-metrics --from-file=token=prometheus.token
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: holdfast
spec:
  selector:
    matchLabels: {app: holdfast}
  endpoints:
    - port: metrics
      interval: 15s
      scheme: https
      authorization:
        credentials: {name: holdfast-metrics, key: token}
      tlsConfig:
        # Prometheus connects to the pods' addresses, which the certificate does not name.
        serverName: holdfast-client.default.svc
        ca:
          secret: {name: holdfast-tls, key: ca.crt}
