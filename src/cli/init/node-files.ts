import { randomBytes, randomUUID } from 'node:crypto'
import { resolve } from 'node:path'
import { stringify } from 'yaml'
import { formatHostPort } from '../../std/host-port.ts'
import { newSigningKey, publicPem, readSigningKey, signToken } from '../tokens/signing-key.ts'
import type { InitConfig } from './settings.ts'

const ADMIN_TOKEN_S = 365 * 86_400

/** The files of a new node by their names, with new keys. */
export async function nodeFiles(config: InitConfig): Promise<Readonly<Record<string, string>>> {
  const [signing, admin] = [newSigningKey('ES256'), newSigningKey('ES256')]
  const adminKey = await readSigningKey(admin)
  const iat = Math.floor(Date.now() / 1_000)
  const claims = { sub: 'admin', exp: iat + ADMIN_TOKEN_S, iat, jti: randomUUID() }
  return {
    'server.yaml': serverYaml(config),
    'signing.pem': signing,
    'public.pem': publicPem(await readSigningKey(signing)),
    'admin.pem': admin,
    'admin-public.pem': publicPem(adminKey),
    'admin.token': `${await signToken({ ...claims, piko: { admin: 'write' } }, adminKey)}\n`,
    'cluster.secret': `${randomBytes(32).toString('hex')}\n`,
  }
}

/** `piko.example.com`, with the port unless it is that of HTTPS. */
export function publicHost({ domain, proxy }: InitConfig): string {
  const { port } = proxy.bindAddr
  return domain.toLowerCase() + (port === 443 ? '' : `:${port}`)
}

/** Paths are absolute, so that the node starts from any directory. */
function serverYaml(config: InitConfig): string {
  const { email, dir, acme, proxy } = config
  const file = (name: string): string => scalar(resolve(dir, name))
  const ofAcme = [
    `email: ${scalar(email)}`,
    acme.directory && `directory: ${scalar(acme.directory)}`,
    acme.rootCas && `root_cas: ${scalar(resolve(acme.rootCas))}`,
    acme.dns.hook && `dns:\n    hook: ${scalar(resolve(acme.dns.hook))}`,
  ]
  return `# piko server

# Certificates, revocations and rules. Back it up.
state_dir: ${file('state')}

# Certificates are ordered and renewed automatically.
acme:
  ${ofAcme.filter(Boolean).join('\n  ')}

# For clients. An endpoint needs a token until a rule opens it.
proxy:
  bind_addr: ${scalar(formatHostPort(proxy.bindAddr))}
  redirect_addr: ${scalar(formatHostPort(proxy.redirectAddr))}
  public_url: https://*.${publicHost(config)}
  tls:
    acme: true
  auth:
    ecdsa_public_key_file: ${file('public.pem')}
    require_endpoints: true
  # access:
  #   - endpoint: www
  #     allow: [public]

# For agents, which connect to the port of the clients.
upstream:
  share_proxy_port: true
  public_url: https://${publicHost(config)}
  bind_addr: 127.0.0.1:8001
  auth:
    ecdsa_public_key_file: ${file('public.pem')}
    require_endpoints: true

# For operators on this machine: the dashboard, the API and metrics.
admin:
  bind_addr: 127.0.0.1:8002
  auth:
    ecdsa_public_key_file: ${file('admin-public.pem')}

# For further nodes, bind a private address and add join.
cluster:
  secret_file: ${file('cluster.secret')}
  gossip:
    bind_addr: 127.0.0.1:8003
`
}

/** A text as YAML on one line. */
function scalar(text: string): string {
  return stringify(text, { lineWidth: 0, blockQuote: false, doubleQuotedAsJSON: true }).trimEnd()
}
