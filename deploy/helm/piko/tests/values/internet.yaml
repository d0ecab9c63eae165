# Automatic certificates, and one port for clients and agents.
state: { enabled: true }
existingSecret: piko-keys
server: { redirectPort: 8080, dnsPort: 8053 }
service:
  proxy: { type: LoadBalancer, port: 443 }
config:
  acme: { email: ops@example.com }
  proxy:
    public_url: https://*.piko.example.com
    tls: { acme: true }
    auth: { ecdsa_public_key_file: /etc/piko/secrets/public.pem, require_endpoints: true }
  upstream:
    share_proxy_port: true
    public_url: https://piko.example.com
    auth: { ecdsa_public_key_file: /etc/piko/secrets/public.pem, require_endpoints: true }
  admin:
    auth: { ecdsa_public_key_file: /etc/piko/secrets/admin-public.pem }
