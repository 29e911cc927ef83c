# Three hosts with one S3 address. docs/guides/containers.md says how to create the secrets and start the cluster.

# The volumes are named after the project, so its name must not depend on the name of this folder.
name: capsa-cluster

x-image: &image
  image: capsa
  # The image is built here. One of the same name in a registry would be a stranger's.
  pull_policy: never

# No service waits for a host, so the cluster also starts while one host is broken.
x-server: &server
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    setup:
      condition: service_completed_successfully

x-host: &host
  <<: [*image, *server]
  healthcheck:
    start_period: 60s
    interval: 10s
    test:
      - CMD
      - python3
      - -c
      - import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:4748/readyz', timeout=10)

services:
  setup:
    <<: *image
    build:
      context: ../../..
      dockerfile: packages/container/Containerfile
    # A secret keeps the owner and the mode of its file, so only root is sure to read it. The script then gives up root.
    user: root
    entrypoint: ["python3", "/setup/prepare.py"]
    network_mode: none
    healthcheck:
      disable: true
    secrets: [access-key]
    volumes:
      - ./prepare.py:/setup/prepare.py:ro
      - ./capsa.toml:/setup/capsa.toml:ro
      - common:/etc/capsa
      - store1:/hosts/store1
      - store2:/hosts/store2
      - store3:/hosts/store3

  store1:
    <<: *host
    hostname: store1
    command: ["up", "--advertise", "tcp://store1:4747"]
    volumes: ["store1:/home/capsa", "common:/etc/capsa:ro"]
  store2:
    <<: *host
    hostname: store2
    command: ["up", "--advertise", "tcp://store2:4747"]
    volumes: ["store2:/home/capsa", "common:/etc/capsa:ro"]
  store3:
    <<: *host
    hostname: store3
    command: ["up", "--advertise", "tcp://store3:4747"]
    volumes: ["store3:/home/capsa", "common:/etc/capsa:ro"]

  balancer:
    <<: *server
    image: docker.io/library/haproxy:lts
    # HAProxy reads its secret as root, and serves requests as the user haproxy.
    user: root
    entrypoint: ["haproxy", "-W", "-db", "-f", "/etc/haproxy/haproxy.cfg"]
    environment:
      IN_CONTAINER: "1"
    ports: ["4750:443"]
    secrets: [front.pem]
    volumes:
      - ../../haproxy/haproxy.cfg:/etc/haproxy/haproxy.cfg:ro
      - common:/etc/haproxy/capsa:ro

secrets:
  # The id of the first access key, and its secret on a second line.
  access-key:
    file: secrets/access-key
  # The certificate that clients see, followed by its private key.
  front.pem:
    file: secrets/front.pem

volumes:
  # The certificate between the load balancer and the hosts, and the record that the cluster was founded.
  common:
  store1:
  store2:
  store3:
