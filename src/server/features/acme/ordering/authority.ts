import type { Logger } from '../../../../log/logger.ts'
import { ClientTlsFiles } from '../../../../net/tls/client-tls-files.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { SerialQueue } from '../../../../std/serial-queue.ts'
import { timeText } from '../../../admin/api/schema.ts'
import { hashOf } from '../../../records/record.ts'
import type { NodeServices } from '../../feature.ts'
import { AcmeClient } from '../protocol/acme-client.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import { newPrivateKey } from '../protocol/x509.ts'
import { ACCOUNT, accountIdOf, type StoredAccount } from '../records.ts'

/** An account that replaced a dead one is not replaced in turn before it has this age. */
const REPLACE_AFTER_MS = DAY_MS

/** The cluster's account, which the authority knows and the records hold. */
export interface Account {
  readonly client: AcmeClient
  /** A hash of its key. Unlike the URL, it stays if the authority has to register the key again. */
  readonly id: string
}

/**
 * Keeps the cluster's account at the authority. All nodes share one for each directory.
 *
 * A key is stored only after the authority has registered it. So a node that never reached the
 * authority holds nothing that would be newer than the account in a backup. If several nodes
 * register at once, a compare-and-set picks one key for all.
 */
export class Authority {
  private readonly node: Pick<NodeServices, 'config' | 'records'>
  private readonly logger: Logger
  private readonly trust: ClientTlsFiles
  private readonly recordKey: string
  /** Changes of the account run one at a time, so that concurrent orders make only one. */
  private readonly changes = new SerialQueue()
  /** The cached client, and the key, trust and binding that it was made with. */
  private known: { readonly parts: readonly unknown[]; readonly client: AcmeClient } | undefined
  /**
   * The key of the next account. It stays until it is stored: a registration may have succeeded
   * although its response was lost, and some authorities accept a binding only once.
   */
  private nextKey: string | undefined

  constructor(node: Authority['node'], logger: Logger) {
    const { rootCas, directory } = node.config.acme
    const settings = { cert: '', key: '', rootCas, serverName: '', insecureSkipVerify: false }
    this.node = node
    this.logger = logger
    this.trust = new ClientTlsFiles(settings, 'acme', logger)
    this.recordKey = accountIdOf(directory)
  }

  /** A client for renewal information and revocations, which need no account. Not for orders. */
  async client(): Promise<AcmeClient> {
    return this.clientOf(this.stored?.key ?? (this.nextKey ??= newPrivateKey()))
  }

  /**
   * Runs a task with the account, which it registers first if there is none. If the account turns
   * out to be dead, it replaces the account and runs the task once more.
   */
  async withAccount<Result>(
    signal: AbortSignal,
    task: (account: Account) => Promise<Result>,
  ): Promise<Result> {
    const key = await this.keyInUse(signal)
    try {
      const result = await task(await this.accountOf(key, signal))
      // The client registers its key again if the authority has forgotten it.
      await this.accountOf(key, signal).catch(() => {})
      return result
    } catch (error) {
      if (!(error instanceof AcmeError) || error.code !== 'account') throw error
      const next = await this.changes.run(async () => this.replaceDead(key, error, signal))
      return task(await this.accountOf(next.key, signal))
    }
  }

  /**
   * Registers a new key, stores it for the cluster in place of the old one, and resolves with the
   * account's URL. If the authority refuses, the old account stays.
   */
  async replaceAccount(signal: AbortSignal): Promise<string> {
    return this.changes.run(async () => {
      const account = await this.registerNext(signal)
      await this.node.records.put(ACCOUNT, this.recordKey, account)
      this.nextKey = undefined
      return account.url
    })
  }

  /** Stores the URL of an account that has none in its record. */
  async learnUrl(signal: AbortSignal): Promise<void> {
    const { stored } = this
    if (stored !== undefined && stored.url === undefined) await this.accountOf(stored.key, signal)
  }

  private get stored(): StoredAccount | undefined {
    return this.node.records.get(ACCOUNT, this.recordKey)?.value
  }

  /** A compare-and-set fetches the cluster's newest version, even if it writes nothing. */
  private async newest(): Promise<StoredAccount | undefined> {
    await this.node.records.compareAndSet(ACCOUNT, this.recordKey, () => undefined, 'best-effort')
    return this.stored
  }

  private async keyInUse(signal: AbortSignal): Promise<string> {
    const first = async (): Promise<StoredAccount> =>
      (await this.newest()) ?? this.swap(undefined, await this.registerNext(signal))
    return (this.stored ?? (await this.changes.run(first))).key
  }

  /** Asks the authority for the URL once for each client, and corrects the record if it differs. */
  private async accountOf(key: string, signal: AbortSignal): Promise<Account> {
    const client = this.clientOf(key)
    const url = await client.register(signal)
    const { stored } = this
    if (stored?.key === key && stored.url !== url) {
      await this.swap(key, { ...stored, url })
      const reason = 'the authority had forgotten the one before'
      if (stored.url !== undefined) this.logger.warn('acme account replaced', { url, reason })
    }
    return { client, id: hashOf(key).toString('hex') }
  }

  private async replaceDead(
    deadKey: string,
    cause: AcmeError,
    signal: AbortSignal,
  ): Promise<StoredAccount> {
    const held = await this.newest()
    if (held !== undefined && held.key !== deadKey) return held
    const allowedMs = (held?.replacedMs ?? -Infinity) + REPLACE_AFTER_MS
    if (Date.now() < allowedMs) {
      const message = `the new account is dead too, and is replaced after ${timeText(allowedMs)}`
      throw new AcmeError('account', message, { cause })
    }
    const registered = await this.registerNext(signal)
    const next = await this.swap(held?.key, { ...registered, replacedMs: Date.now() })
    this.logger.warn('acme account replaced', { url: next.url, reason: describeError(cause) })
    return next
  }

  private async registerNext(signal: AbortSignal): Promise<{ key: string; url: string }> {
    if (this.nextKey === this.stored?.key) this.nextKey = undefined
    const key = (this.nextKey ??= newPrivateKey())
    try {
      return { key, url: await this.clientOf(key).register(signal) }
    } catch (error) {
      if (error instanceof AcmeError && error.code === 'account') this.nextKey = undefined
      throw error
    }
  }

  /** Stores `value` unless another node has changed the key. Resolves with the one that holds. */
  private async swap(before: string | undefined, value: StoredAccount): Promise<StoredAccount> {
    await this.node.records.compareAndSet(
      ACCOUNT,
      this.recordKey,
      (held) => (held?.key === before ? { value } : undefined),
      'best-effort',
    )
    const { stored } = this
    if (stored === undefined) throw new Error('the account that another node made has not arrived')
    if (stored.key === this.nextKey) this.nextKey = undefined
    return stored
  }

  private clientOf(accountKey: string): AcmeClient {
    const { directory, email, externalAccount } = this.node.config.acme
    const tls = this.trust.current
    const parts = [accountKey, tls, externalAccount.hmacKey.reveal()]
    if (this.known?.parts.every((part, at) => part === parts[at]) !== true) {
      const binding = externalAccount.keyId === '' ? undefined : externalAccount
      const options = { directory, tls, accountKey, email: email || undefined, binding }
      this.known = { parts, client: new AcmeClient(options) }
    }
    return this.known.client
  }
}
