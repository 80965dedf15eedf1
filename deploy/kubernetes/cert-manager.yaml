# Has cert-manager create and renew the Secret holdfast-tls. Nodes accept every certificate of their CA, so it is one of their own.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: holdfast-self-signed}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: holdfast-ca}
spec:
  issuerRef: {name: holdfast-self-signed}
  secretName: holdfast-ca
  commonName: holdfast-ca
  isCA: true
  duration: 87600h
  # With a new key, nodes would refuse each other until all of them have the renewed Secret.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: holdfast}
spec:
  ca: {secretName: holdfast-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: holdfast}
spec:
  issuerRef: {name: holdfast}
  secretName: holdfast-tls
  commonName: holdfast
  # Replace `default` with your namespace.
  dnsNames: ["*.holdfast.default.svc", holdfast-client.default.svc]
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
