import type { NodeServices, PrimaryServices } from '../feature.ts'
import { CERTIFICATE_STATES, type CertificatesDocument } from './certificate-documents.ts'
import type { CertificateManager } from './ordering/certificate-manager.ts'
import { usesAcme } from './settings.ts'
import { describeError } from '../../../std/errors.ts'

/** Loads the manager once a port has `tls.acme`: at the start, or with workers by a reload. */
export class ManagerSwitch {
  /** Resolves when the lease is given back, after `stop`. */
  stopped: Promise<void> | undefined
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private manager: CertificateManager | undefined
  private isRunning = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
    node.metrics.gauge(
      'piko_acme_certificates',
      'Names with automatic certificates, by state.',
      () => this.counts(),
    )
    node.events.subscribe(({ type, nodeId }) => {
      if (type !== 'config.reloaded' || nodeId !== node.nodeId) return
      this.load().catch((error: unknown) => {
        node.logger.error('no certificates are ordered', { reason: describeError(error) })
      })
    })
  }

  /** Undefined while no port has `tls.acme`. */
  get directory(): string | undefined {
    const { inForce } = this.primary.configuration
    return usesAcme(inForce) ? inForce.acme.directory : undefined
  }

  list(): CertificatesDocument {
    const { directory, manager } = this
    if (directory === undefined) return { certificates: [] }
    return { directory, certificates: manager?.plan().documents() ?? [] }
  }

  async load(): Promise<void> {
    if (this.directory === undefined) return
    const loaded = await import('./ordering/certificate-manager.ts')
    if (this.manager !== undefined) return
    this.manager = new loaded.CertificateManager(this.node, this.primary)
    if (this.isRunning) this.start()
  }

  start(): void {
    this.isRunning = this.stopped === undefined
    if (this.isRunning) void this.manager?.run()
  }

  stop(): void {
    this.isRunning = false
    this.stopped = this.manager?.stop() ?? Promise.resolve()
  }

  private counts(): { labels: { state: string }; value: number }[] {
    const { directory, certificates } = this.list()
    return (directory === undefined ? [] : CERTIFICATE_STATES).map((state) => {
      return { labels: { state }, value: certificates.filter((one) => one.state === state).length }
    })
  }
}
