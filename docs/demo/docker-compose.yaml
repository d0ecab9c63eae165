# A three-node cluster behind NGINX, with Prometheus and Grafana. See README.md.
x-node: &node
  image: piko:latest
  restart: unless-stopped
  # On shutdown, a node keeps serving for 10 s, then gives in-flight requests up to 60 s to finish.
  stop_grace_period: 75s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  healthcheck:
    test: ['CMD', '/usr/bin/piko', 'health', '--ready']
    interval: 2s
    timeout: 5s
    start_period: 10s

services:
  piko-1:
    <<: *node
    command: [server, --config.path, /etc/piko/server.yaml, --cluster.node-id, piko-1]
    volumes: ['./server.yaml:/etc/piko/server.yaml:ro']
    networks: { piko: { ipv4_address: 172.31.77.11 } }
  piko-2:
    <<: *node
    command: [server, --config.path, /etc/piko/server.yaml, --cluster.node-id, piko-2]
    volumes: ['./server.yaml:/etc/piko/server.yaml:ro']
    networks: { piko: { ipv4_address: 172.31.77.12 } }
  piko-3:
    <<: *node
    command: [server, --config.path, /etc/piko/server.yaml, --cluster.node-id, piko-3]
    volumes: ['./server.yaml:/etc/piko/server.yaml:ro']
    networks: { piko: { ipv4_address: 172.31.77.13 } }

  nginx:
    image: nginx:1.27
    restart: unless-stopped
    depends_on: [piko-1, piko-2, piko-3]
    # IPv4 only: Docker relays IPv6 clients from a private address.
    ports: ['0.0.0.0:8000:8000', '0.0.0.0:8001:8001', '0.0.0.0:8002:8002']
    volumes: ['./nginx/nginx.conf:/etc/nginx/nginx.conf:ro']
    networks: [piko]

  prometheus:
    image: prom/prometheus:v3.1.0
    restart: unless-stopped
    ports: ['0.0.0.0:9090:9090']
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../../deploy/monitoring/alerts:/etc/prometheus/alerts:ro
    # Lets Prometheus scrape agents that run on the Docker host.
    extra_hosts: ['host.docker.internal:host-gateway']
    networks: [piko]

  grafana:
    image: grafana/grafana:11.4.0
    restart: unless-stopped
    ports: ['0.0.0.0:3000:3000']
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/overview.json
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ../../deploy/monitoring/dashboards:/var/lib/grafana/dashboards:ro
    networks: [piko]

networks:
  piko:
    # The nodes need static IP addresses, because NGINX resolves their names only at startup.
    ipam:
      config:
        - subnet: 172.31.77.0/24
