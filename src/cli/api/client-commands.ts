import type { AccessMethodName } from '#server/ingress/access/rules/settings.ts'
import type { AddressesDocument, PortAddressDocument } from '#server/features/nodes/addresses.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { isReservedName } from '#std/reserved-name.ts'

/** Identifies the endpoint that a command refers to. */
export interface CommandEndpoint {
  readonly id: string
  readonly tenantId?: string
}

interface EnrollmentOptions {
  readonly name: string
  /** The join key's tenant, or ''. */
  readonly tenantId: string
  readonly endpointId: string
  /** What the agent exposes: a local HTTP port, or a network with this allowlist entry. */
  readonly serviceTarget: { readonly port: number } | { readonly allow: string }
  /** Additional flags for the installer, already quoted. */
  readonly installFlags?: readonly string[]
}

interface CurlOptions {
  readonly url?: string | undefined
  /** How to authenticate. Defaults to what `proxy.auth` requires. */
  readonly method?: AccessMethodName | undefined
  readonly needsCertificate?: boolean
}

const CURL_CREDENTIALS = {
  public: '',
  token: ' -H "x-piko-authorization: Bearer $TOKEN"',
  basic: ' -u USERNAME',
  oauth: ' -H "Authorization: Bearer $ACCESS_TOKEN"',
  forward: '',
  login: '',
} as const satisfies Record<AccessMethodName, string>

export const JOIN_KEY_FILE = 'join.key'

const JOIN_KEY_PROMPT = "printf 'Join key: '"

/**
 * A shell command that saves a join key read from the terminal, which keeps the key out of the
 * process list and the shell history.
 */
export const SAVE_JOIN_KEY_COMMAND = `(umask 077; ${JOIN_KEY_PROMPT}; head -n 1 > ${JOIN_KEY_FILE})`

/** Builds client and agent commands for the CLI and the dashboard, quoted for a POSIX shell. */
export class ClientCommands {
  private readonly addresses: AddressesDocument
  /** The admin port's hostname, used for ports that have no configured URL. */
  private readonly hostname: string

  constructor(addresses: AddressesDocument, hostname: string) {
    this.addresses = addresses
    this.hostname = hostname
  }

  /** The URL that agents connect to. */
  get agentUrl(): string {
    return this.getPortUrl(this.addresses.upstream)
  }

  /**
   * Builds a curl command for the endpoint. Without `options.url`, the id becomes the subdomain of
   * a wildcard URL such as `https://*.piko.example.com`. Other URLs need the `x-piko-endpoint`
   * header, as do tenant endpoints and ids that aren't valid DNS labels.
   */
  curlCommand({ id, tenantId = '' }: CommandEndpoint, options: CurlOptions = {}): string {
    const { proxy, share_domain: shareDomain } = this.addresses
    const { method = proxy.needs_token ? 'token' : 'public' } = options
    const certificate = options.needsCertificate ? ' --cert client.pem --key client.key' : ''
    const credentials = CURL_CREDENTIALS[method] + certificate
    if (options.url !== undefined) return `curl ${shellQuote(options.url)}${credentials}`
    const url = this.getPortUrl(proxy)
    if (shareDomain !== undefined && tenantId === '' && isReservedName(id)) {
      const { protocol, port } = new URL(url)
      const shareUrl = `${protocol}//${id}.${shareDomain}${port && `:${port}`}`
      return `curl ${shellQuote(shareUrl)}${credentials}`
    }
    const isDnsLabel = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(id)
    if (url.includes('*.') && isDnsLabel && tenantId === '') {
      return `curl ${url.replace('*', id)}${credentials}`
    }
    const endpointHeader = ` -H ${shellQuote(`x-piko-endpoint: ${id}`)}`
    const tenantHeader = tenantId === '' ? '' : ` -H ${shellQuote(`x-piko-tenant-id: ${tenantId}`)}`
    return `curl ${url.replace('*.', '')}${endpointHeader}${tenantHeader}${credentials}`
  }

  /** Builds a command that forwards a local port to a TCP endpoint, or to a network's `target`. */
  forwardCommand({ id, tenantId }: CommandEndpoint, port: number, target?: string): string {
    const flags = target === undefined ? [] : [`--target ${shellQuote(target)}`]
    const allFlags = [...flags, ...this.connectFlags('proxy', tenantId)]
    return buildCommandParts('piko forward tcp', [String(port), id], allFlags).join(' ')
  }

  /** Builds a command that runs a local SOCKS proxy for all targets of a network. */
  socksCommand({ id, tenantId }: CommandEndpoint): string {
    const flags = this.connectFlags('proxy', tenantId)
    return buildCommandParts('piko forward socks', ['1080', id], flags).join(' ')
  }

  /** Builds a command that runs an agent for the HTTP service on a local port. */
  agentCommand({ id, tenantId }: CommandEndpoint, port: number): string {
    const flags = this.connectFlags('upstream', tenantId)
    return buildCommandParts('piko agent http', [id, String(port)], flags).join(' ')
  }

  /**
   * Builds a command that enrolls an agent with the key saved by SAVE_JOIN_KEY_COMMAND. If the node
   * serves downloads, the command downloads Piko and installs it as a service. The command names
   * the tenant, so that it cannot use the identity of another tenant's agent of the same name.
   */
  enrollAgentCommand(options: EnrollmentOptions): string {
    const { name, tenantId, endpointId, serviceTarget, installFlags } = options
    const url = this.agentUrl
    const usesInstaller = this.addresses.downloads === true
    const [kind, operands, allow] =
      'port' in serviceTarget
        ? ['http', [endpointId, String(serviceTarget.port)], []]
        : ['network', [endpointId], [`--allow ${shellQuote(serviceTarget.allow)}`]]
    const flags = [
      ...allow,
      `--connect.name ${shellQuote(name)}`,
      ...tenantFlags(tenantId),
      `--connect.join-key-file ${JOIN_KEY_FILE}`,
    ]
    if (usesInstaller) {
      flags.push(...(installFlags ?? []))
      const scriptUrl = shellQuote(`${url.replace(/\/+$/, '')}/piko/v1/install.sh`)
      const command = `curl -fsSL ${scriptUrl} | sudo sh -s --`
      return [command, ...buildCommandParts(kind, operands, flags)].join(' \\\n  ')
    }
    const directory = tenantId === '' ? name : `${name}.${tenantId}`
    flags.push(
      `--connect.url ${shellQuote(url)}`,
      `--state-dir ~/.local/state/piko/${shellQuote(directory)}`,
    )
    return buildCommandParts(`piko agent ${kind}`, operands, flags).join(' \\\n  ')
  }

  private connectFlags(name: 'proxy' | 'upstream', tenantId = ''): string[] {
    const port = this.addresses[name]
    return [
      `--connect.url ${shellQuote(this.getPortUrl(port).replace('*.', ''))}`,
      ...tenantFlags(tenantId),
      ...(port.needs_token ? ['--connect.token "$TOKEN"'] : []),
    ]
  }

  private getPortUrl({ url, port, tls }: PortAddressDocument): string {
    return url ?? `${tls ? 'https' : 'http'}://${this.hostname}:${port}`
  }
}

function tenantFlags(tenantId: string): string[] {
  return tenantId === '' ? [] : [`--connect.tenant-id ${shellQuote(tenantId)}`]
}

/** Returns a name that a join key's `names` allow. For a prefix, it is the first unused one. */
export function pickAgentName(names: string, takenNames: ReadonlySet<string>): string {
  let number = 1
  while (takenNames.has(names.replace(/\*?$/, String(number)))) number++
  return names.replace('*', String(number))
}

/**
 * Builds the parts of a command line. If an operand starts with `-`, all operands go after `--` so
 * that they are not parsed as flags. An endpoint id can start with `-`, because agents choose their
 * own ids.
 */
function buildCommandParts(command: string, operands: readonly string[], flags: readonly string[]) {
  const quotedOperands = operands.map(shellQuote).join(' ')
  return operands.some((operand) => operand.startsWith('-'))
    ? [command, ...flags, `-- ${quotedOperands}`]
    : [`${command} ${quotedOperands}`, ...flags]
}

/**
 * Picks a local port for a target such as `db:5432`. Uses the target's port number, adding 10,000
 * to privileged ports.
 */
export function pickLocalPort(target: string): number {
  const port = Number(target.slice(target.lastIndexOf(':') + 1))
  return port < 1_024 ? port + 10_000 : port
}
