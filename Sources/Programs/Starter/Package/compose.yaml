# Three nodes with a volume each: docker compose up --build, then http://127.0.0.1:7481/
# Nodes trust the network of this file as a whole. Beyond one machine, give them certificates and tokens ({name} node --help).
x-node: &node
  build:
    context: .
{contexts}
  read_only: true
  restart: on-failure
  stop_grace_period: 30s

services:
  node1:
    <<: *node
    command: [node, --data=/data, --listen=0.0.0.0:7400, --advertise=node1:7400, --http=0.0.0.0:7480, --insecure, --found, --heal, --seed=node1:7400, --seed=node2:7400, --seed=node3:7400]
    volumes: ["data1:/data"]
    ports: ["127.0.0.1:7481:7480"]
  node2:
    <<: *node
    command: [node, --data=/data, --listen=0.0.0.0:7400, --advertise=node2:7400, --http=0.0.0.0:7480, --insecure, --found, --heal, --seed=node1:7400, --seed=node2:7400, --seed=node3:7400]
    volumes: ["data2:/data"]
    ports: ["127.0.0.1:7482:7480"]
  node3:
    <<: *node
    command: [node, --data=/data, --listen=0.0.0.0:7400, --advertise=node3:7400, --http=0.0.0.0:7480, --insecure, --found, --heal, --seed=node1:7400, --seed=node2:7400, --seed=node3:7400]
    volumes: ["data3:/data"]
    ports: ["127.0.0.1:7483:7480"]

volumes: {data1: {}, data2: {}, data3: {}}
