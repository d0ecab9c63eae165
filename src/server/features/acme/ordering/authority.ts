import type { Logger } from '../../../../log/logger.ts'
import { ClientTlsFiles } from '../../../../net/tls/client-tls-files.ts'
import { hashOf } from '../../../records/record.ts'
import type { NodeServices } from '../../feature.ts'
import { AcmeClient } from '../protocol/acme-client.ts'
import { newPrivateKey } from '../protocol/x509.ts'
import { ACCOUNT } from '../records.ts'

/**
 * Provides the AcmeClient for the cluster's account. All nodes share one account for each
 * directory. If several nodes create its key at once, a compare-and-set picks one key for all.
 */
export class Authority {
  private readonly node: Pick<NodeServices, 'config' | 'records'>
  private readonly trust: ClientTlsFiles
  /** The cached client, and the key, trust and binding that it was made with. */
  private known: { readonly parts: readonly unknown[]; readonly client: AcmeClient } | undefined
  private keyCreation: Promise<unknown> | undefined

  constructor(node: Authority['node'], logger: Logger) {
    const { rootCas } = node.config.acme
    const settings = { cert: '', key: '', rootCas, serverName: '', insecureSkipVerify: false }
    this.node = node
    this.trust = new ClientTlsFiles(settings, 'acme', logger)
  }

  /** Creates the account's key if no node has yet. Rejects if the key cannot be written or read. */
  async client(): Promise<AcmeClient> {
    const { directory, email, externalAccount } = this.node.config.acme
    const [accountKey, tls] = [await this.accountKey(), this.trust.current]
    const parts = [accountKey, tls, externalAccount.hmacKey.reveal()]
    if (this.known?.parts.every((part, at) => part === parts[at]) !== true) {
      const binding = externalAccount.keyId === '' ? undefined : externalAccount
      const options = { directory, tls, accountKey, email: email || undefined, binding }
      this.known = { parts, client: new AcmeClient(options) }
    }
    return this.known.client
  }

  private async accountKey(): Promise<string> {
    const { config, records } = this.node
    const id = hashOf(config.acme.directory).toString('hex')
    if (records.get(ACCOUNT, id) === undefined) {
      this.keyCreation ??= records
        .compareAndSet(
          ACCOUNT,
          id,
          (held) => (held === undefined ? { value: { key: newPrivateKey() } } : undefined),
          'best-effort',
        )
        .finally(() => (this.keyCreation = undefined))
      await this.keyCreation
    }
    const key = records.get(ACCOUNT, id)?.value.key
    if (key === undefined) throw new Error('the account that another node made has not arrived')
    return key
  }
}
