import { randomBytes, randomUUID } from 'node:crypto'
import { appendFileSync, lstatSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { stringify } from 'yaml'
import { path } from '../../config/schema/file-fields.ts'
import { flag } from '../../config/schema/number-fields.ts'
import { type ConfigOf, section } from '../../config/schema/section.ts'
import { address, text, url } from '../../config/schema/text-fields.ts'
import { DAY_MS } from '../../std/duration.ts'
import { isHostOrWildcard } from '../../std/host-name.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import { parseIp } from '../../std/ip-address.ts'
import { shellQuote } from '../../std/shell-quote.ts'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { formatSudoCommand } from '../own-command.ts'
import { UsageError } from '../usage.ts'

/** The flags of `piko init`. Flags with a dot map to the server settings of the same name. */
const initFlags = section({
  domain: text({
    required: true,
    check: validateDomain,
    help:
      'Domain that agents connect to, such as piko.example.com. ' +
      'Endpoints get subdomains of it.',
  }),
  email: text({
    required: true,
    check: (email) =>
      /^[^\s@,?]+@[^\s@,?]+$/.test(email) ? undefined : 'email must be a single email address',
    help: 'Contact email address for the certificate authority.',
  }),
  dir: text({ default: 'piko', required: true, help: 'Directory to write the files to.' }),
  wildcard: flag({
    help: 'Use one wildcard certificate for all endpoints. Requires an NS record and port 53.',
  }),
  acme: section({
    directory: url({
      ifEmpty: 'harmless',
      schemes: ['https'],
      help: "ACME directory URL of a certificate authority other than Let's Encrypt.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      help: 'PEM file of CA certificates to trust when connecting to the ACME server.',
    }),
    dns: section({
      bindAddr: address({
        ifEmpty: 'harmless',
        help:
          'Listen address of the DNS server used by --wildcard, instead of :53. Implies ' +
          '--wildcard.',
      }),
      hook: path({
        ifEmpty: 'harmless',
        help: 'Program that creates the DNS records for a wildcard certificate.',
      }),
    }),
  }),
  proxy: section({
    bindAddr: address({
      ifEmpty: 'harmless',
      default: ':443',
      help: 'Listen address for clients and agents.',
    }),
    redirectAddr: address({
      ifEmpty: 'harmless',
      default: ':80',
      help: 'Listen address for redirects to HTTPS.',
    }),
  }),
})

type InitConfig = ConfigOf<typeof initFlags>

/** Reserved example domains (RFC 2606 §3). Let's Encrypt rejects contact addresses in them. */
const EXAMPLE_EMAIL = /[@.]example\.(com|net|org)$/i

/** Returns the listen address of the node's name server, or undefined if it has none. */
function getNameServerAddress({ wildcard, acme }: InitConfig): HostPort | undefined {
  return acme.dns.bindAddr ?? (wildcard ? { host: '', port: 53 } : undefined)
}

function validateDomain(domain: string): string | undefined {
  if (/(^|\.)localhost$/i.test(domain)) {
    return 'no CA issues certificates for localhost; for local use, run piko server --dev'
  }
  const isDnsName =
    /^[a-z0-9-]+(\.[a-z0-9-]+)+$/i.test(domain) && isHostOrWildcard(domain.toLowerCase())
  if (isDnsName && parseIp(domain) === undefined) return undefined
  return 'domain must be a DNS name such as piko.example.com, without https://, * or a port'
}

const initCommand = definePlainCommand({
  words: ['init'],
  arguments: '',
  summary: 'Generate settings and keys for an Internet-facing node',
  description:
    'Writes a directory with server.yaml, keys, an admin token and a .gitignore for the ' +
    'secrets. The configuration enables ' +
    'HTTPS with automatic certificates and serves clients and agents on one port. Every ' +
    'endpoint requires a token, except those that people share as public-<account>--<name>. ' +
    'Prints the DNS records to create and the commands to run ' +
    'next. It never overwrites files or connects to the network.',
  examples: [
    'piko init --domain piko.example.com --email ops@example.com',
    'piko init --domain piko.example.com --email ops@example.com --dir /etc/piko',
    'piko init --domain piko.example.com --email ops@example.com --wildcard',
  ],
  flags: initFlags,
  async run({ flags, context }) {
    if (flags.acme.dns.hook !== '' && getNameServerAddress(flags) !== undefined) {
      throw new UsageError(
        'use --wildcard or --acme.dns.hook, not both: either one obtains the wildcard certificate',
      )
    }
    writeAll(flags.dir, await generateNodeFiles(flags))
    context.print(formatNextSteps(flags, context.env['SUDO_USER'] !== undefined))
    if (EXAMPLE_EMAIL.test(flags.email)) {
      context.warn(
        `warning: ${flags.email} is an example address, which a certificate authority may ` +
          `reject; set acme.email to your own address in ${join(flags.dir, 'server.yaml')}\n`,
      )
    }
    return ExitCode.ok
  },
})

/** Writes all of the files or none of them, readable only by their owner. */
function writeAll(dir: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(dir, { recursive: true, mode: 0o700 })
  const paths = Object.keys(files).map((name) => join(dir, name))
  const existingPath = paths.find(
    (file) => lstatSync(file, { throwIfNoEntry: false }) !== undefined,
  )
  if (existingPath !== undefined) {
    throw new UsageError(
      `${existingPath} already exists, so nothing was written; choose another --dir`,
    )
  }
  const writtenPaths: string[] = []
  try {
    for (const [name, content] of Object.entries(files)) {
      writeFileSync(join(dir, name), content, { flag: 'wx', mode: 0o600, flush: true })
      writtenPaths.push(join(dir, name))
    }
    ignoreSecretsInGit(dir)
  } catch (error) {
    for (const file of writtenPaths) rmSync(file)
    throw error
  }
}

/** Lists files by name, because the directory may have others, and server.yaml has no secrets. */
const GITIGNORE = `# Piko's secrets
/signing.pem
/admin.pem
/admin.token
/cluster.secret
/node.tar
/state/
`

/** Creates or extends the directory's .gitignore. */
function ignoreSecretsInGit(dir: string): void {
  const file = join(dir, '.gitignore')
  const stat = lstatSync(file, { throwIfNoEntry: false })
  // Git does not follow a symlink here.
  if (stat?.isFile() === false)
    throw new UsageError(`${file} is not a regular file; choose another --dir`)
  appendFileSync(file, stat === undefined ? GITIGNORE : `\n${GITIGNORE}`, { mode: 0o600 })
}

const ADMIN_TOKEN_TTL_S = (365 * DAY_MS) / 1_000

/** Generates the files of a new node, including fresh keys, keyed by file name. */
async function generateNodeFiles(config: InitConfig): Promise<Readonly<Record<string, string>>> {
  const signingKeyModule = await import('../tokens/signing-key.ts')
  const { newSigningKey, publicPem, readSigningKey, signToken } = signingKeyModule
  const [signingPem, admin] = [newSigningKey('ES256'), newSigningKey('ES256')]
  const adminKey = await readSigningKey(admin)
  const iat = Math.floor(Date.now() / 1_000)
  const claims = { sub: 'admin', exp: iat + ADMIN_TOKEN_TTL_S, iat, jti: randomUUID() }
  return {
    'server.yaml': generateServerYaml(config),
    'signing.pem': signingPem,
    'public.pem': publicPem(await readSigningKey(signingPem)),
    'admin.pem': admin,
    'admin-public.pem': publicPem(adminKey),
    'admin.token': `${await signToken({ ...claims, piko: { admin: 'write' } }, adminKey)}\n`,
    'cluster.secret': `${randomBytes(32).toString('hex')}\n`,
  }
}

/** Returns the public host, e.g. `piko.example.com`, including the port unless it is 443. */
function getPublicHost({ domain, proxy }: InitConfig): string {
  const { port } = proxy.bindAddr
  return domain.toLowerCase() + (port === 443 ? '' : `:${port}`)
}

/** Generates server.yaml. Paths are absolute, so that the node can start from any directory. */
function generateServerYaml(config: InitConfig): string {
  const { email, dir, acme, proxy } = config
  const file = (name: string): string => toYamlScalar(resolve(dir, name))
  const dnsAddr = getNameServerAddress(config)
  const acmeLines = [
    `email: ${toYamlScalar(email)}`,
    acme.directory && `directory: ${toYamlScalar(acme.directory)}`,
    acme.rootCas && `root_cas: ${toYamlScalar(resolve(acme.rootCas))}`,
    dnsAddr && `dns:\n    bind_addr: ${toYamlScalar(formatHostPort(dnsAddr))}`,
    acme.dns.hook && `dns:\n    hook: ${toYamlScalar(resolve(acme.dns.hook))}`,
  ]
  return `# piko server

# Certificates, revocations and rules. Back it up.
state_dir: ${file('state')}

# Certificates are ordered and renewed automatically.
acme:
  ${acmeLines.filter(Boolean).join('\n  ')}

# For clients. Endpoints require a token unless an access rule allows otherwise.
proxy:
  bind_addr: ${toYamlScalar(formatHostPort(proxy.bindAddr))}
  redirect_addr: ${toYamlScalar(formatHostPort(proxy.redirectAddr))}
  public_url: https://*.${getPublicHost(config)}
  tls:
    acme: true
  auth:
    ecdsa_public_key_file: ${file('public.pem')}
    require_endpoints: true
  # Strips identity headers such as X-Forwarded-User, even from trusted proxies, and refuses raw
  # TCP connections to HTTP listeners.
  forwarded: strict
  # Browsers may use the links of "piko token create --link".
  links: true
  # access:
  #   - endpoint: www
  #     allow: [public]

# For agents, which connect to the same port as clients.
upstream:
  share_proxy_port: true
  public_url: https://${getPublicHost(config)}
  bind_addr: 127.0.0.1:8001
  auth:
    ecdsa_public_key_file: ${file('public.pem')}
    require_endpoints: true

# Lets people with a token from "piko token create --user" share local ports. Their endpoints
# named public-<account>--<name> are open to anyone.
sharing:
  enabled: true

# Lets agent machines install Piko from this node with one command.
downloads:
  enabled: true

# For operators on this machine: the dashboard, the API and metrics.
admin:
  bind_addr: 127.0.0.1:8002
  auth:
    ecdsa_public_key_file: ${file('admin-public.pem')}

# To add more nodes, bind a private address and set join.
cluster:
  secret_file: ${file('cluster.secret')}
  gossip:
    bind_addr: 127.0.0.1:8003
`
}

/** Serializes a string as a single-line YAML scalar. */
function toYamlScalar(value: string): string {
  return stringify(value, { lineWidth: 0, blockQuote: false, doubleQuotedAsJSON: true }).trimEnd()
}

/** Formats the first setup step: DNS records and ports. */
function formatNetworkStep(config: InitConfig): string {
  const domain = config.domain.toLowerCase()
  const { bindAddr, redirectAddr } = config.proxy
  const dnsAddr = getNameServerAddress(config)
  const records = [
    [`${domain}.`, 'A      <the public address of this machine>'],
    [`*.${domain}.`, `CNAME  ${domain}.`],
    ...(dnsAddr ? ([[`_acme-challenge.${domain}.`, `NS     ${domain}.`]] as const) : []),
  ] as const
  const width = Math.max(...records.map(([name]) => name.length))
  const table = records.map(([name, data]) => `   ${name.padEnd(width)}  ${data}`).join('\n')
  const ports = `${bindAddr.port} and ${redirectAddr.port}`
  const step = `Create these DNS records, and open ports ${ports}:\n\n${table}`
  if (dnsAddr === undefined) return step
  const forwardHint = dnsAddr.port === 53 ? '' : `, and forward it to port ${dnsAddr.port}`
  return `${step}

   Open port 53 too, for UDP and TCP${forwardHint}.
   Keep the first record an A or AAAA record: an NS record must not name a CNAME.`
}

/**
 * Formats the instructions printed after `piko init`. Commands are indented by four spaces and can
 * be pasted as is.
 */
function formatNextSteps(config: InitConfig, isSudo: boolean): string {
  const { dir, acme } = config
  const host = getPublicHost(config)
  const certificateNote =
    acme.dns.hook === '' && getNameServerAddress(config) === undefined
      ? 'The endpoint gets its certificate a few seconds after the agent connects.'
      : 'One certificate serves all endpoints.'
  const file = (name: string): string => shellQuote(join(dir, name))
  const token = `piko token create --key-file ${file('signing.pem')}`
  // After "sudo piko init" only root can read the token, but the login belongs in the user's home.
  const adminToken = shellQuote(resolve(dir, 'admin.token'))
  const login = 'piko login http://localhost:8002 --token-file'
  return `Wrote the settings and keys of a node to ${dir}.

1. ${formatNetworkStep(config)}

2. Start the node and check it. By doing so, you accept the certificate authority's terms.
   Without systemd, or to try it in this terminal, omit "sudo" and "install".

    ${formatSudoCommand()} install server --config.path ${file('server.yaml')}
    ${isSudo ? `sudo cat ${adminToken} | ${login} -` : `${login} ${adminToken}`}
    piko server doctor

3. Connect a service at port 3000. The agent can run on any machine that has its token.

    ${token} --sub my-agent --listen my-app --expires-in 8760h > agent.token
    piko agent http my-app 3000 --connect.url https://${host} --connect.token-file agent.token

4. Send a request. ${certificateNote}

    ${token} --sub me --connect my-app > client.token
    curl -H "Authorization: Bearer $(cat client.token)" https://my-app.${host}

Endpoints need a token. To make this one public:

    piko rule set my-app --endpoint my-app --allow public

Sharing is on (sharing.enabled): endpoints named public-<account>--<name> are open to anyone,
and only that account can listen on them. To give a person an account:

    ${token} --user ann --expires-in 2160h > ann.token

They run "piko login https://${host} --token-file ann.token", then "piko http 3000".
`
}

export const COMMANDS: readonly Command[] = [initCommand]
