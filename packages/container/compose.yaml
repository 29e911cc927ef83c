# Four nodes that find each other: docker compose -f packages/container/compose.yaml up
#
# Commands run beside a node:
# docker compose -f packages/container/compose.yaml exec ann capsa put /etc/hostname
x-node: &node
  image: capsa
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    homes:
      condition: service_completed_successfully

services:
  # Makes a home for each, once. Members are admitted when Ann's node runs. 'capsa kit' shows their recovery words.
  homes:
    image: capsa
    build:
      context: ../..
      dockerfile: packages/container/Containerfile
    user: root
    entrypoint: ["sh", "-euc"]
    command:
      - |
        ann=/homes/ann/node
        [ -e $$ann ] || capsa --home $$ann init --name ann --no-passphrase > /dev/null
        for name in ben eve tom; do
            home=/homes/$$name/node
            [ -e $$home ] || capsa --home $$ann --quiet invite | capsa --home $$home --quiet join --name $$name --no-passphrase > /dev/null
        done
        chown -R capsa: /homes/*
    volumes: ["ann:/homes/ann", "ben:/homes/ben", "eve:/homes/eve", "tom:/homes/tom"]

  ann:
    <<: *node
    command: ["up", "--advertise", "tcp://ann:4747"]
    volumes: ["ann:/home/capsa"]
  ben:
    <<: *node
    command: ["up", "--advertise", "tcp://ben:4747", "--peer", "tcp://ann:4747"]
    volumes: ["ben:/home/capsa"]
  eve:
    <<: *node
    command: ["up", "--advertise", "tcp://eve:4747", "--peer", "tcp://ann:4747"]
    volumes: ["eve:/home/capsa"]
  tom:
    <<: *node
    command: ["up", "--advertise", "tcp://tom:4747", "--peer", "tcp://ann:4747"]
    volumes: ["tom:/home/capsa"]

volumes:
  ann:
  ben:
  eve:
  tom:
