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
  readonly joinKey: string
  /** A web service at a port of its machine, or a network with this entry in its allow-list. */
  readonly serves: { readonly port: number } | { readonly allow: string }
}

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

  /** An agent that enrolls. The join key decides its tenant. */
  enrollingAgent({ name, endpointId, joinKey, serves }: EnrollingAgent): string {
    const flags = [
      `--connect.url ${shellWord(this.urlOf(this.addresses.upstream))}`,
      `--connect.join-key ${shellWord(joinKey)}`,
      `--connect.name ${shellWord(name)}`,
      `--state-dir ~/.local/state/piko/${shellWord(name)}`,
    ]
    const parts =
      'port' in serves
        ? commandParts('piko agent http', [endpointId, String(serves.port)], flags)
        : commandParts(
            'piko agent network',
            [endpointId],
            [`--allow ${shellWord(serves.allow)}`, ...flags],
          )
    return parts.join(' \\\n  ')
  }

  private connectFlags(name: keyof AddressesDocument, tenantId = ''): string[] {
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
