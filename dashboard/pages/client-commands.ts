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

  /** An agent for a service at this port of its machine. */
  agent(endpoint: CommandEndpoint, port: number): string {
    const token = this.addresses.upstream.needs_token ? ['--connect.token "$TOKEN"'] : []
    return [...this.agentParts(endpoint, port), ...token].join(' ')
  }

  /** Such an agent that enrolls under the name `id`. The join key decides its tenant. */
  enrollingAgent(id: string, port: number, joinKey: string): string {
    return [
      ...this.agentParts({ id }, port),
      `--connect.join-key ${shellWord(joinKey)}`,
      `--connect.name ${shellWord(id)}`,
      `--state-dir ~/.local/state/piko/${shellWord(id)}`,
    ].join(' \\\n  ')
  }

  private agentParts({ id, tenantId = '' }: CommandEndpoint, port: number): string[] {
    return [
      `piko agent http ${shellWord(id)} ${port}`,
      `--connect.url ${shellWord(this.urlOf(this.addresses.upstream))}`,
      ...(tenantId === '' ? [] : [`--connect.tenant-id ${shellWord(tenantId)}`]),
    ]
  }

  private urlOf({ url, port, tls }: PortAddressDocument): string {
    return url ?? `${tls ? 'https' : 'http'}://${this.hostname}:${port}`
  }
}
