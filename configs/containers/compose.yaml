# A program in a container that reports errors to the node of its host: see docs/reference/install.md#containers.
# AGGREGATOR_GROUP=$(getent group error-aggregator | cut -d: -f3) HOSTNAME=$(hostname) docker compose up
services:
  shop:
    image: shop:1.4.2
    restart: unless-stopped
    user: "10001:10001"                   # not root, because root can also control the node
    group_add:
      - "${AGGREGATOR_GROUP}"             # without this group, errors arrive a few seconds later
    environment:
      AGGREGATOR_SOCKET: /run/error-aggregator/ingest.sock
      AGGREGATOR_HOST: "${HOSTNAME}"      # default: the container ID
    volumes:
      - /run/error-aggregator:/run/error-aggregator:ro
      - /var/spool/error-aggregator:/var/spool/error-aggregator
