import type {
  AddressesDocument,
  PortAddressDocument,
} from '../../src/server/features/nodes/addresses.ts'
import { shellWord } from '../../src/std/shell-word.ts'

/** The endpoint that a command is about. */
export interface CommandEndpoint {
  readonly id: string
  readonly tenantId?: string
}

interface EnrollingAgent {
  readonly name: string
  readonly endpointId: string
  /** A web service at a port of its machine, or a network with this entry in its allow-list. */
  readonly serves: { readonly port: number } | { readonly allow: string }
}

const JOIN_KEY_FILE = 'join.key'

/** Reads a join key from the terminal, so that no list of processes and no history has it. */
export const SAVE_JOIN_KEY = `(umask 077; printf 'Join key: '; head -n 1 > ${JOIN_KEY_FILE})`

/** Commands for clients and agents of this cluster, ready to be copied to a POSIX shell. */
export class ClientCommands {
  private readonly addresses: AddressesDocument
  /** The host name of ports that have no URL of their own: that of this page. */
  private readonly hostname: string

  constructor(addresses: AddressesDocument, hostname: string) {
    this.addresses = addresses
    this.hostname = hostname
  }

  /**
   * A request to the endpoint. `https://*.piko.example.com` has the endpoint as its first label;
   * other URLs need a header field, and so do names that are no host labels.
   */
  curl({ id, tenantId = '' }: CommandEndpoint): string {
    const { proxy } = this.addresses
    const url = this.urlOf(proxy)
    const isLabel = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(id)
    const token = proxy.needs_token ? ' -H "x-piko-authorization: Bearer $TOKEN"' : ''
    if (url.includes('*.') && isLabel && tenantId === '') {
      return `curl ${url.replace('*', id)}${token}`
    }
    const name = ` -H ${shellWord(`x-piko-endpoint: ${id}`)}`
    const tenant = tenantId === '' ? '' : ` -H ${shellWord(`x-piko-tenant-id: ${tenantId}`)}`
    return `curl ${url.replace('*.', '')}${name}${tenant}${token}`
  }

  /** Makes a TCP endpoint a port of this machine; with `target`, one target of a network. */
  forward({ id, tenantId }: CommandEndpoint, port: number, target?: string): string {
    const flags = target === undefined ? [] : [`--target ${shellWord(target)}`]
    const all = [...flags, ...this.connectFlags('proxy', tenantId)]
    return commandParts('piko forward tcp', [String(port), id], all).join(' ')
  }

  /** A proxy on this machine that leads to every target of a network. */
  socks({ id, tenantId }: CommandEndpoint): string {
    const flags = this.connectFlags('proxy', tenantId)
    return commandParts('piko forward socks', ['1080', id], flags).join(' ')
  }

  /** An agent for a service at this port of its machine. */
  agent({ id, tenantId }: CommandEndpoint, port: number): string {
    const flags = this.connectFlags('upstream', tenantId)
    return commandParts('piko agent http', [id, String(port)], flags).join(' ')
  }

  /**
   * An agent that enrolls with the key of SAVE_JOIN_KEY, which decides its tenant. If the node
   * hands out the program, the command fetches it and installs a service.
   */
  enrollingAgent({ name, endpointId, serves }: EnrollingAgent): string {
    const url = this.urlOf(this.addresses.upstream)
    const installs = this.addresses.downloads === true
    const [kind, operands, allow] =
      'port' in serves
        ? ['http', [endpointId, String(serves.port)], []]
        : ['network', [endpointId], [`--allow ${shellWord(serves.allow)}`]]
    const flags = [
      ...allow,
      `--connect.name ${shellWord(name)}`,
      `--connect.join-key-file ${JOIN_KEY_FILE}`,
    ]
    if (installs) {
      const script = shellWord(`${url.replace(/\/+$/, '')}/piko/v1/install.sh`)
      const start = `curl -fsSL ${script} | sudo sh -s --`
      return [start, ...commandParts(kind, operands, flags)].join(' \\\n  ')
    }
    flags.push(
      `--connect.url ${shellWord(url)}`,
      `--state-dir ~/.local/state/piko/${shellWord(name)}`,
    )
    return commandParts(`piko agent ${kind}`, operands, flags).join(' \\\n  ')
  }

  private connectFlags(name: 'proxy' | 'upstream', tenantId = ''): string[] {
    const port = this.addresses[name]
    return [
      `--connect.url ${shellWord(this.urlOf(port).replace('*.', ''))}`,
      ...(tenantId === '' ? [] : [`--connect.tenant-id ${shellWord(tenantId)}`]),
      ...(port.needs_token ? ['--connect.token "$TOKEN"'] : []),
    ]
  }

  private urlOf({ url, port, tls }: PortAddressDocument): string {
    return url ?? `${tls ? 'https' : 'http'}://${this.hostname}:${port}`
  }
}

/** An agent chooses the name of its endpoint. After `--`, no name can pass for a flag. */
function commandParts(start: string, operands: readonly string[], flags: readonly string[]) {
  const words = operands.map(shellWord).join(' ')
  return operands.some((operand) => operand.startsWith('-'))
    ? [start, ...flags, `-- ${words}`]
    : [`${start} ${words}`, ...flags]
}

/** The port of a target such as `db:5432` on this machine, moved if it would need root. */
export function localPortOf(target: string): number {
  const port = Number(target.slice(target.lastIndexOf(':') + 1))
  return port < 1_024 ? port + 10_000 : port
}
