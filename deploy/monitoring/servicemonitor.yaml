# For the Prometheus Operator and deploy/kubernetes. Needs a token with the role `read`:
#   kubectl create secret generic holdfast-metrics --from-file=token=prometheus.token
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: holdfast
  # kube-prometheus-stack ignores monitors and rules without this label. Replace the value with the name of its Helm release.
  labels: {release: kube-prometheus-stack}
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
        # Prometheus connects to the pods' addresses, which the certificate does not name. Replace `default` with your namespace.
        serverName: holdfast-client.default.svc
        ca:
          secret: {name: holdfast-tls, key: ca.crt}
