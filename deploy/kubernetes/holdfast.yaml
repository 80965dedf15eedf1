# Three nodes of Holdfast, or of your own program if you change the image. They need the Secrets holdfast-tls and
# holdfast-tokens: see docs/operate/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  # Headless: each pod has its own name, such as holdfast-0.holdfast. Nodes must find each other before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: holdfast}
  ports:
    - {name: cluster, port: 7400}
    - {name: metrics, port: 7480}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-client
  labels: {app: holdfast}
spec:
  # For clients: only nodes that serve.
  selector: {app: holdfast}
  ports:
    - {name: cluster, port: 7400}
    - {name: https, port: 7480}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  # Two of three replicas are a majority, so only one node may stop at a time.
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  serviceName: holdfast
  replicas: 3
  # Starts all pods at once, as the first seed founds the cluster only when the others answer.
  podManagementPolicy: Parallel
  # A change stops no pod: run deploy/kubernetes/roll-out after it. With Parallel, a RollingUpdate would stop a pod while
  # another is down, as it ignores the disruption budget.
  updateStrategy: {type: OnDelete}
  # A program that fails soon after its start ends the rollout.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
    spec:
      # preStop takes 5 s, handing over up to 3 s, and flushing less.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      # The variables of these services would begin with HOLDFAST_, as settings do.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: holdfast}
      containers:
        - name: holdfast
          image: holdfast:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Variables instead of options, so that commands run by `kubectl exec` have them too.
            - {name: HOLDFAST_CONNECT, value: "$(POD_NAME).holdfast.$(NAMESPACE).svc:7400"}
            - {name: HOLDFAST_TLS_CA, value: /etc/holdfast/tls/ca.crt}
            - {name: HOLDFAST_TLS_CERTIFICATE, value: /etc/holdfast/tls/tls.crt}
            - {name: HOLDFAST_TLS_KEY, value: /etc/holdfast/tls/tls.key}
            # AWS's command line caches a role's keys there.
            - {name: HOME, value: /tmp}
          args:
            - node
            - --data=/data/journal
            - --listen=0.0.0.0:7400
            - --advertise=$(POD_NAME).holdfast.$(NAMESPACE).svc:7400
            - --http=0.0.0.0:7480
            - --http-tokens=/etc/holdfast/tokens/tokens.json
            # Must be the same list in the same order on every pod, also if there are more pods than seeds.
            - --seed=holdfast-0.holdfast.$(NAMESPACE).svc:7400
            - --seed=holdfast-1.holdfast.$(NAMESPACE).svc:7400
            - --seed=holdfast-2.holdfast.$(NAMESPACE).svc:7400
            - --found
            - --heal
            # As long as the startup probe waits.
            - --join-timeout-seconds=600
            # Raise it with the memory request. The default follows a limit, or else the whole machine.
            - --entity-memory-bytes=67108864
          ports:
            - {name: cluster, containerPort: 7400}
            - {name: http, containerPort: 7480}
          lifecycle:
            # The node serves on until the Service has dropped its address.
            preStop: {exec: {command: [sleep, "5"]}}
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 2
            # Replaying a long journal or waiting for seeds takes time.
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 10
            failureThreshold: 6
          # Fails until the node has caught up, so the disruption budget counts only nodes that can make up a majority.
          # With shards=any, a shard without a majority does not take its remaining nodes out of the Service.
          readinessProbe:
            httpGet: {path: "/readyz?shards=any", port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            # A directory of the data volume, because `kubectl drain` refuses pods that have a local scratch volume.
            - {name: data, mountPath: /tmp, subPath: tmp}
            - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
            - {name: tokens, mountPath: /etc/holdfast/tokens, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: holdfast-tls, defaultMode: 0440}}
        - {name: tokens, secret: {secretName: holdfast-tokens, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
