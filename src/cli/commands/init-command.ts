import { randomBytes, randomUUID } from 'node:crypto'
import { lstatSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { stringify } from 'yaml'
import { path } from '../../config/schema/file-fields.ts'
import { flag } from '../../config/schema/number-fields.ts'
import { type ConfigOf, section } from '../../config/schema/section.ts'
import { address, text, url } from '../../config/schema/text-fields.ts'
import { DAY_MS } from '../../std/duration.ts'
import { isHostOrWildcard } from '../../std/host-name.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import { ipBytes } from '../../std/ip-address.ts'
import { shellWord } from '../../std/shell-word.ts'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { UsageError } from '../usage.ts'

/** The flags of `piko init`. Those with a dot are settings of the node, by the same names. */
const initFlags = section({
  domain: text({
    required: true,
    check: domainMistake,
    help: 'Name at which agents connect, such as piko.example.com. Endpoints get names below it.',
  }),
  email: text({
    required: true,
    check: (email) =>
      /^[^\s@,?]+@[^\s@,?]+$/.test(email) ? undefined : 'email is not one mail address',
    help: 'Address at which the certificate authority can reach you.',
  }),
  dir: text({ default: 'piko', required: true, help: 'Directory for the files.' }),
  wildcard: flag({
    help: 'Get one certificate for all endpoints. It needs an NS record and port 53.',
  }),
  acme: section({
    directory: url({
      ifEmpty: 'harmless',
      schemes: ['https'],
      help: "Directory of another certificate authority than Let's Encrypt.",
    }),
    rootCas: path({
      ifEmpty: 'harmless',
      help: 'PEM file with the authorities that signed that directory.',
    }),
    dns: section({
      bindAddr: address({
        ifEmpty: 'harmless',
        help: 'Address of the name server of --wildcard, if not :53. It implies --wildcard.',
      }),
      hook: path({
        ifEmpty: 'harmless',
        help: 'Program that creates DNS records, for one wildcard certificate.',
      }),
    }),
  }),
  proxy: section({
    bindAddr: address({
      ifEmpty: 'harmless',
      default: ':443',
      help: 'Address for clients and agents.',
    }),
    redirectAddr: address({
      ifEmpty: 'harmless',
      default: ':80',
      help: 'Address that redirects to HTTPS.',
    }),
  }),
})

type InitConfig = ConfigOf<typeof initFlags>

/** Domains for examples (RFC 2606 §3). Let's Encrypt refuses an account with such a contact. */
const EXAMPLE_MAIL = /[@.]example\.(com|net|org)$/i

/** The address of the node's name server; undefined if it has none. */
function nameServerAddress({ wildcard, acme }: InitConfig): HostPort | undefined {
  return acme.dns.bindAddr ?? (wildcard ? { host: '', port: 53 } : undefined)
}

function domainMistake(domain: string): string | undefined {
  if (/(^|\.)localhost$/i.test(domain)) {
    return 'no authority certifies localhost; on your own machine, piko server needs no settings'
  }
  const isName =
    /^[a-z0-9-]+(\.[a-z0-9-]+)+$/i.test(domain) && isHostOrWildcard(domain.toLowerCase())
  if (isName && ipBytes(domain) === undefined) return undefined
  return 'domain must be a DNS name such as piko.example.com, without https://, * or a port'
}

const initCommand = definePlainCommand({
  words: ['init'],
  arguments: '',
  summary: 'Write the settings and keys of a node for the Internet',
  description:
    'Writes a directory with server.yaml, keys and an admin token: HTTPS with automatic ' +
    'certificates, one port for clients and agents, and a token for every endpoint. It prints ' +
    'the DNS records to create and the first commands. It replaces no file, and connects nowhere.',
  examples: [
    'piko init --domain piko.example.com --email ops@example.com',
    'piko init --domain piko.example.com --email ops@example.com --dir /etc/piko',
    'piko init --domain piko.example.com --email ops@example.com --wildcard',
  ],
  own: initFlags,
  async run({ own, context }) {
    if (own.acme.dns.hook !== '' && nameServerAddress(own) !== undefined) {
      throw new UsageError('use --wildcard or --acme.dns.hook, not both: each gets the wildcard')
    }
    writeAll(own.dir, await nodeFiles(own))
    context.print(nextSteps(own))
    if (EXAMPLE_MAIL.test(own.email)) {
      context.warn(
        `warning: ${own.email} is only an example, and a certificate authority may refuse it; ` +
          `put your own address into acme.email in ${join(own.dir, 'server.yaml')}\n`,
      )
    }
    return ExitCode.ok
  },
})

/** Writes all of the files for their owner alone, or none. */
function writeAll(dir: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(dir, { recursive: true, mode: 0o700 })
  const paths = Object.keys(files).map((name) => join(dir, name))
  const taken = paths.find((file) => lstatSync(file, { throwIfNoEntry: false }) !== undefined)
  if (taken !== undefined) {
    throw new UsageError(`${taken} exists, so nothing was written; choose another --dir`)
  }
  const written: string[] = []
  try {
    for (const [name, content] of Object.entries(files)) {
      writeFileSync(join(dir, name), content, { flag: 'wx', mode: 0o600, flush: true })
      written.push(join(dir, name))
    }
  } catch (error) {
    for (const file of written) rmSync(file)
    throw error
  }
}

const ADMIN_TOKEN_S = (365 * DAY_MS) / 1_000

/** The files of a new node by their names, with new keys. */
async function nodeFiles(config: InitConfig): Promise<Readonly<Record<string, string>>> {
  const keys = await import('../tokens/signing-key.ts')
  const { newSigningKey, publicPem, readSigningKey, signToken } = keys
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
function publicHost({ domain, proxy }: InitConfig): string {
  const { port } = proxy.bindAddr
  return domain.toLowerCase() + (port === 443 ? '' : `:${port}`)
}

/** Paths are absolute, so that the node starts from any directory. */
function serverYaml(config: InitConfig): string {
  const { email, dir, acme, proxy } = config
  const file = (name: string): string => scalar(resolve(dir, name))
  const dnsAddr = nameServerAddress(config)
  const ofAcme = [
    `email: ${scalar(email)}`,
    acme.directory && `directory: ${scalar(acme.directory)}`,
    acme.rootCas && `root_cas: ${scalar(resolve(acme.rootCas))}`,
    dnsAddr && `dns:\n    bind_addr: ${scalar(formatHostPort(dnsAddr))}`,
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
  # Browsers may use the links of "piko token create --link".
  links: true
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

# Machines of agents get the program from this node, with one line.
downloads:
  enabled: true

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
function scalar(value: string): string {
  return stringify(value, { lineWidth: 0, blockQuote: false, doubleQuotedAsJSON: true }).trimEnd()
}

/** The first step: the DNS records and the ports. */
function networkStep(config: InitConfig): string {
  const domain = config.domain.toLowerCase()
  const { bindAddr, redirectAddr } = config.proxy
  const dnsAddr = nameServerAddress(config)
  const records = [
    [`${domain}.`, 'A      <the public address of this machine>'],
    [`*.${domain}.`, `CNAME  ${domain}.`],
    ...(dnsAddr ? ([[`_acme-challenge.${domain}.`, `NS     ${domain}.`]] as const) : []),
  ] as const
  const width = Math.max(...records.map(([name]) => name.length))
  const table = records.map(([name, data]) => `   ${name.padEnd(width)}  ${data}`).join('\n')
  const ports = `${bindAddr.port} and ${redirectAddr.port}`
  const step = `Create these DNS records, and open the ports ${ports}:\n\n${table}`
  if (dnsAddr === undefined) return step
  const forward = dnsAddr.port === 53 ? '' : `, and forward it to port ${dnsAddr.port}`
  return `${step}

   Open port 53 too, for UDP and TCP${forward}.
   Keep the first record an A or AAAA record: an NS record must not name a CNAME.`
}

/** What to do after `piko init`. Commands are indented by four, and can be pasted. */
function nextSteps(config: InitConfig): string {
  const { dir, acme } = config
  const host = publicHost(config)
  const certificate =
    acme.dns.hook === '' && nameServerAddress(config) === undefined
      ? 'The endpoint has its certificate a few seconds after the agent has connected.'
      : 'One certificate serves all endpoints.'
  const file = (name: string): string => shellWord(join(dir, name))
  const token = `piko token create --key-file ${file('signing.pem')}`
  return `Wrote the settings and keys of a node to ${dir}.

1. ${networkStep(config)}

2. Start the node, and check it. With that you agree to the terms of the certificate authority.
   Without systemd, or for a trial in this terminal, leave out "sudo" and "install".

    sudo piko install server --config.path ${file('server.yaml')}
    export PIKO_ADMIN_TOKEN=$(cat ${shellWord(resolve(dir, 'admin.token'))})
    piko server doctor

3. Connect a service at port 3000. The agent can run on any machine that has its token.

    ${token} --sub my-agent --listen my-app --expires-in 8760h > agent.token
    piko agent http my-app 3000 --connect.url https://${host} --connect.token-file agent.token

4. Send a request. ${certificate}

    ${token} --sub me --connect my-app > client.token
    curl -H "Authorization: Bearer $(cat client.token)" https://my-app.${host}

Endpoints need a token. To open this one to everybody:

    piko admin set-rule my-app --endpoint my-app --allow public
`
}

export const COMMANDS: readonly Command[] = [initCommand]
