import { formatHostPort } from '#std/host-port.ts'
import { recordHandler } from '../../../state/records/record-kind.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import type { CertificatesDocument } from '../certificate-documents.ts'
import { computeTxtValue } from '../protocol/challenge-solver.ts'
import { CHALLENGE_RECORD, getChallengeRecordKey } from '../records.ts'
import { getDelegation } from '../settings.ts'
import type { NameServer } from './name-server.ts'

const KEY_PREFIX = getChallengeRecordKey('dns-01', '')

/**
 * Runs the NameServer on a node with `acme.dns.bind_addr`, and keeps it up to date with the
 * configuration and the challenge records. Nodes without that setting never load the server's code.
 */
export class DelegatedZones {
  readonly challengeHandler = recordHandler(CHALLENGE_RECORD, (key) => this.update(key))
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private server: NameServer | undefined
  private isStarted = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
  }

  /** Binds the port early, so that a node which cannot bind it fails before joining the cluster. */
  async load(): Promise<void> {
    const { config, limits, logger } = this.node
    const { bindAddr } = config.acme.dns
    if (bindAddr === undefined) return
    const serverModule = await import('./name-server.ts')
    this.server = new serverModule.NameServer((limit, address) =>
      limits.recordExceeded(limit, address),
    )
    const address = formatHostPort(await this.server.listen(bindAddr))
    logger.child('acme').info('name server started', { address })
  }

  /** Starts answering queries. Called once the node has synced the cluster's records. */
  start(): void {
    if (this.server === undefined) return
    this.isStarted = true
    for (const { key } of this.node.records.list(CHALLENGE_RECORD)) this.update(key)
    this.reload(this.primary.configuration.effective)
  }

  reload(config: ServerConfig): void {
    const delegation = getDelegation(config)
    if (this.isStarted && delegation !== undefined) this.server?.zones.setDelegation(delegation)
  }

  /** Lists the NS records that the operator must create, for the admin API. */
  listDelegations(): Pick<CertificatesDocument, 'delegations'> {
    const delegation = getDelegation(this.primary.configuration.effective)
    if (delegation === undefined) return {}
    const { domains, nameServer } = delegation
    return { delegations: domains.map((domain) => ({ domain, name_server: nameServer })) }
  }

  close(): void {
    this.server?.close()
  }

  private update(key: string): void {
    if (this.server === undefined || !key.startsWith(KEY_PREFIX)) return
    const { zones } = this.server
    const value = this.node.records.get(CHALLENGE_RECORD, key)?.value
    if (value === undefined) zones.removeTxtRecord(key)
    else zones.addTxtRecord(key, value.name, computeTxtValue(value))
  }
}
