import type { Logger } from '#io/log/logger.ts'
import { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import { DAY_MS } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { formatTimestamp } from '../../../admin/api/schema.ts'
import { sha256 } from '../../../state/records/store/record.ts'
import type { NodeServices } from '../../feature.ts'
import { AcmeClient } from '../protocol/acme-client.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import { generatePrivateKey } from '../protocol/x509.ts'
import { ACCOUNT_RECORD, getAccountId, type StoredAccount } from '../records.ts'

/** The minimum time between two automatic replacements of an unusable account. */
const REPLACE_INTERVAL_MIN_MS = DAY_MS

/** The cluster's ACME account, registered with the CA and stored in the records. */
export interface Account {
  readonly client: AcmeClient
  /**
   * The hash of the account key. It identifies the account even if the key is re-registered and
   * gets a new account URL.
   */
  readonly id: string
}

/**
 * Manages the cluster's ACME account. All nodes share one account per directory URL.
 *
 * An account key is stored only after the CA has registered it. This prevents a node that never
 * reached the CA from overwriting an account restored from a backup. If several nodes register at
 * once, a compare-and-set decides which key they all use.
 */
export class AccountManager {
  private readonly node: Pick<NodeServices, 'config' | 'records'>
  private readonly logger: Logger
  private readonly tlsFiles: ClientTlsFiles
  private readonly recordKey: string
  /** Serializes account changes, so that concurrent orders create only one account. */
  private readonly changeQueue = new SerialQueue()
  /** The cached client, and the account key, TLS settings and EAB key that it was created with. */
  private cachedClient:
    | { readonly cacheKey: readonly unknown[]; readonly client: AcmeClient }
    | undefined
  /**
   * The private key for the next account registration. Retries reuse this key until it has been
   * stored: a registration may succeed even if its response is lost, and some CAs accept an
   * external account binding only once.
   */
  private nextKey: string | undefined

  constructor(node: AccountManager['node'], logger: Logger) {
    const { rootCas, directory } = node.config.acme
    const settings = { cert: '', key: '', rootCas, serverName: '', insecureSkipVerify: false }
    this.node = node
    this.logger = logger
    this.tlsFiles = new ClientTlsFiles(settings, 'acme', logger)
    this.recordKey = getAccountId(directory)
  }

  /**
   * Returns an ACME client for renewal information (ARI) and revocation requests, which need no
   * account. Do not use this client for orders.
   */
  async getClient(): Promise<AcmeClient> {
    return this.getClientForKey(this.storedAccount?.key ?? (this.nextKey ??= generatePrivateKey()))
  }

  /**
   * Runs a task with the account, registering one first if necessary. If the account turns out to
   * be unusable, replaces it and retries the task once.
   */
  async withAccount<Result>(
    signal: AbortSignal,
    task: (account: Account) => Promise<Result>,
  ): Promise<Result> {
    const key = await this.getOrCreateKey(signal)
    try {
      const result = await task(await this.resolveAccount(key, signal))
      // If the CA no longer recognized the key, the client re-registered it. Store the new account
      // URL.
      await this.resolveAccount(key, signal).catch(() => {})
      return result
    } catch (error) {
      if (!(error instanceof AcmeError) || error.code !== 'account') throw error
      const nextAccount = await this.changeQueue.run(async () =>
        this.replaceUnusableAccount(key, error, signal),
      )
      return task(await this.resolveAccount(nextAccount.key, signal))
    }
  }

  /**
   * Registers a new key, stores it as the cluster's account, and returns the account URL. If the CA
   * rejects the registration, the old account is kept.
   */
  async replaceAccount(signal: AbortSignal): Promise<string> {
    return this.changeQueue.run(async () => {
      const account = await this.registerNewAccount(signal)
      await this.node.records.put(ACCOUNT_RECORD, this.recordKey, account)
      this.nextKey = undefined
      return account.url
    })
  }

  /** Backfills the account URL if the stored record does not have one. */
  async backfillUrl(signal: AbortSignal): Promise<void> {
    const { storedAccount } = this
    if (storedAccount !== undefined && storedAccount.url === undefined)
      await this.resolveAccount(storedAccount.key, signal)
  }

  private get storedAccount(): StoredAccount | undefined {
    return this.node.records.get(ACCOUNT_RECORD, this.recordKey)?.value
  }

  /**
   * Reads the latest account record from the cluster. A no-op compare-and-set first brings the
   * local replica up to date.
   */
  private async fetchLatest(): Promise<StoredAccount | undefined> {
    await this.node.records.compareAndSet(
      ACCOUNT_RECORD,
      this.recordKey,
      () => undefined,
      'best-effort',
    )
    return this.storedAccount
  }

  private async getOrCreateKey(signal: AbortSignal): Promise<string> {
    const createFirstAccount = async (): Promise<StoredAccount> =>
      (await this.fetchLatest()) ??
      this.compareAndSwap(undefined, await this.registerNewAccount(signal))
    return (this.storedAccount ?? (await this.changeQueue.run(createFirstAccount))).key
  }

  /**
   * Returns the account for an account key. Fetches the account URL from the CA once per client,
   * and updates the stored record if the URL has changed.
   */
  private async resolveAccount(key: string, signal: AbortSignal): Promise<Account> {
    const client = this.getClientForKey(key)
    const url = await client.registerAccount(signal)
    const { storedAccount } = this
    if (storedAccount?.key === key && storedAccount.url !== url) {
      await this.compareAndSwap(key, { ...storedAccount, url })
      const reason = 'the CA no longer recognizes the previous account'
      if (storedAccount.url !== undefined)
        this.logger.warn('acme account replaced', { url, reason })
    }
    return { client, id: sha256(key).toString('hex') }
  }

  private async replaceUnusableAccount(
    unusableKey: string,
    cause: AcmeError,
    signal: AbortSignal,
  ): Promise<StoredAccount> {
    const currentAccount = await this.fetchLatest()
    if (currentAccount !== undefined && currentAccount.key !== unusableKey) return currentAccount
    const allowedAtMs = (currentAccount?.replacedMs ?? -Infinity) + REPLACE_INTERVAL_MIN_MS
    if (Date.now() < allowedAtMs) {
      const message =
        'the replacement ACME account is also unusable; it will be replaced after ' +
        formatTimestamp(allowedAtMs)
      throw new AcmeError('account', message, { cause })
    }
    const newAccount = await this.registerNewAccount(signal)
    const nextAccount = await this.compareAndSwap(currentAccount?.key, {
      ...newAccount,
      replacedMs: Date.now(),
    })
    this.logger.warn('acme account replaced', {
      url: nextAccount.url,
      reason: describeError(cause),
    })
    return nextAccount
  }

  private async registerNewAccount(signal: AbortSignal): Promise<{ key: string; url: string }> {
    if (this.nextKey === this.storedAccount?.key) this.nextKey = undefined
    const key = (this.nextKey ??= generatePrivateKey())
    try {
      return { key, url: await this.getClientForKey(key).registerAccount(signal) }
    } catch (error) {
      if (error instanceof AcmeError && error.code === 'account') this.nextKey = undefined
      throw error
    }
  }

  /**
   * Stores `value` only if the stored account key still equals `expectedKey`. Returns the account
   * that is stored afterwards.
   */
  private async compareAndSwap(
    expectedKey: string | undefined,
    value: StoredAccount,
  ): Promise<StoredAccount> {
    await this.node.records.compareAndSet(
      ACCOUNT_RECORD,
      this.recordKey,
      (currentAccount) => (currentAccount?.key === expectedKey ? { value } : undefined),
      'best-effort',
    )
    const { storedAccount } = this
    if (storedAccount === undefined)
      throw new Error(
        'the account created by another node has not been replicated to this node yet',
      )
    if (storedAccount.key === this.nextKey) this.nextKey = undefined
    return storedAccount
  }

  private getClientForKey(accountKey: string): AcmeClient {
    const { directory, email, externalAccount } = this.node.config.acme
    const tls = this.tlsFiles.current
    const cacheKey = [accountKey, tls, externalAccount.hmacKey.reveal()]
    if (this.cachedClient?.cacheKey.every((part, index) => part === cacheKey[index]) !== true) {
      const accountBinding = externalAccount.keyId === '' ? undefined : externalAccount
      const options = {
        directory,
        tls,
        accountKey,
        email: email || undefined,
        binding: accountBinding,
      }
      this.cachedClient = { cacheKey, client: new AcmeClient(options) }
    }
    return this.cachedClient.client
  }
}
