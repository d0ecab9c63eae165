# One node, one agent and an example service. See docs/deploy/compose.md.
services:
  piko:
    image: piko:latest
    command: [server, --state-dir, /var/lib/piko]
    volumes: ["state:/var/lib/piko"]
    restart: unless-stopped
    stop_grace_period: 75s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # IPv4 only: Docker relays IPv6 clients from a private address.
    ports: ["0.0.0.0:8000:8000", "0.0.0.0:8001:8001"]
    healthcheck:
      test: ["CMD", "/usr/bin/piko", "health", "--ready"]
      interval: 5s

  agent:
    image: piko:latest
    command: [agent, http, my-compose-service, "service:80", --connect.url, "http://piko:8001", --server.enabled]
    restart: unless-stopped
    stop_grace_period: 75s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck:
      test: ["CMD", "/usr/bin/piko", "health", "--ready"]
      interval: 5s

  service:
    image: nginx:1.27

volumes:
  state:
