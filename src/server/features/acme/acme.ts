import { describeError } from '#std/errors.ts'
import { createCallHandler } from '../../cluster/rpc/call.ts'
import type { ListedCertificate } from '../../ingress/certificates/certificate-list.ts'
import { defineFeature, type NodeServices, type PrimaryServices } from '../feature.ts'
import { DIRECTORY_CALL, HAS_CHALLENGE_CALL } from './calls.ts'
import { CERTIFICATE_STATES, type CertificatesDocument } from './certificate-documents.ts'
import { OPERATIONS } from './certificate-operations.ts'
import { CertificateNotices } from './certificate-notices.ts'
import { DelegatedZones } from './name-server/delegated-zones.ts'
import type { CertificateManager } from './ordering/certificate-manager.ts'
import type { CertificateAdmin } from './ordering/certificate-admin.ts'
import {
  ACCOUNT_RECORD,
  getAccountId,
  CERTIFICATE_RECORD,
  CHALLENGE_RECORD,
  PROGRESS_RECORD,
  ORDER_REQUEST_RECORD,
  REVOCATION_RECORD,
} from './records.ts'
import { createCertificateServing } from './serving.ts'
import { usesAcme } from './settings.ts'

/**
 * Automatic certificates (ACME, RFC 8555). One node at a time orders certificates, and every
 * process serves them. Ordering and serving communicate only through the replicated records.
 *
 *     CertificateManager ─▶ AcmeClient ─▶ the certificate authority
 *             ▼                                     │ validates
 *     records: certificates, challenges ─▶ serving ◀┘ (for dns-01: DelegatedZones, or your DNS)
 */
export const acme = defineFeature({
  operations: OPERATIONS,
  build: (node, primary) => {
    const { records } = node
    const manager = primary && new LazyCertificateManager(node, primary)
    const zones = primary && new DelegatedZones(node, primary)
    const { parts: featureComponents, challengeHandler } = createCertificateServing(records)
    const notices = new CertificateNotices(node, primary)
    return {
      ...featureComponents,
      certificates: {
        certificateFor: featureComponents.certificateFor,
        listCertificates: () => manager?.listCertificates() ?? [],
        findHostsWithoutCertificate: (listener) => notices.findHostsWithoutCertificate(listener),
        getCertificateState: (host, routeKey) => notices.getCertificateState(host, routeKey),
      },
      tunnelOpened: (_tenantId, _endpointId, tunnel) => notices.onTunnelOpened(tunnel),
      list: () => ({ certificates: [], ...manager?.list(), ...zones?.listDelegations() }),
      getAdminActions: () => manager?.adminActions,
      handlers: [
        createCallHandler(DIRECTORY_CALL, () => manager?.directory ?? ''),
        createCallHandler(HAS_CHALLENGE_CALL, ({ key, keyAuthorization }) => {
          return records.get(CHALLENGE_RECORD, key)?.value.keyAuthorization === keyAuthorization
        }),
      ],
      recordKinds: [
        CERTIFICATE_RECORD,
        CHALLENGE_RECORD,
        ACCOUNT_RECORD,
        PROGRESS_RECORD,
        ORDER_REQUEST_RECORD,
        REVOCATION_RECORD,
      ],
      recordHandlers: [challengeHandler, ...(zones ? [zones.challengeHandler] : [])],
      load: async () => {
        await zones?.load()
        await manager?.load()
      },
      restore: async () => zones?.start(),
      start: async () => manager?.start(),
      reload: (config) => {
        notices.reload(config)
        zones?.reload(config)
      },
      close: () => zones?.close(),
      beginShutdown: () => manager?.stop(),
      flush: async () => manager?.stopPromise,
    }
  },
})

/**
 * Lazily imports and runs the CertificateManager once a port has `tls.acme`, so nodes without ACME
 * never load that code. The import happens at startup or, on a node with workers, after a
 * configuration reload.
 */
class LazyCertificateManager {
  /** Set by `stop`. Resolves once the ordering lease has been released. */
  stopPromise: Promise<void> | undefined
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private manager: CertificateManager | undefined
  private isRunning = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
    node.metrics.gauge(
      'piko_acme_certificates',
      'Number of host names with automatic certificates, by state.',
      () => this.countByState(),
    )
    node.events.subscribe(({ type, nodeId }) => {
      if (type !== 'config.reloaded' || nodeId !== node.nodeId) return
      this.load().catch((error: unknown) => {
        node.logger.error('certificate ordering failed', { reason: describeError(error) })
      })
    })
  }

  /** The CA's directory URL, or undefined if no port has `tls.acme`. */
  get directory(): string | undefined {
    const { effective: effectiveConfig } = this.primary.configuration
    return usesAcme(effectiveConfig) ? effectiveConfig.acme.directory : undefined
  }

  get adminActions(): CertificateAdmin | undefined {
    return this.directory === undefined ? undefined : this.manager?.adminActions
  }

  list(): CertificatesDocument {
    const { directory, manager } = this
    if (directory === undefined) return { certificates: [] }
    const account = this.node.records.get(ACCOUNT_RECORD, getAccountId(directory))?.value
    return {
      directory,
      account_url: account?.url,
      certificates: manager?.computePlan().toDocuments() ?? [],
    }
  }

  listCertificates(): readonly ListedCertificate[] {
    return (this.directory !== undefined && this.manager?.computePlan().listCertificates()) || []
  }

  async load(): Promise<void> {
    if (this.directory === undefined) return
    const managerModule = await import('./ordering/certificate-manager.ts')
    if (this.manager !== undefined) return
    this.manager = new managerModule.CertificateManager(this.node, this.primary)
    if (this.isRunning) this.start()
  }

  start(): void {
    this.isRunning = this.stopPromise === undefined
    if (this.isRunning) void this.manager?.run()
  }

  stop(): void {
    this.isRunning = false
    this.stopPromise = this.manager?.stop() ?? Promise.resolve()
  }

  private countByState(): { labels: { state: string }; value: number }[] {
    const { directory, certificates } = this.list()
    return (directory === undefined ? [] : CERTIFICATE_STATES).map((state) => {
      return {
        labels: { state },
        value: certificates.filter((certificate) => certificate.state === state).length,
      }
    })
  }
}
