import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import type { FlattenedJWS, JWK, JWSHeaderParameters } from 'jose'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { shapeValidator } from '#std/shape.ts'
import { AcmeError, hasType } from './acme-error.ts'
import {
  requireSuccess,
  sendAcmeRequest,
  parseHttpsUrl,
  requireValid,
  type AcmeResponse,
} from './acme-transport.ts'

export interface AcmeAccountOptions {
  readonly directory: URL | string
  /** TLS settings for connections to the CA, such as the trusted roots. */
  readonly tls?: ClientTls | undefined
  /** The account's private key, as PEM. The account is created with the first order. */
  readonly accountKey: string
  readonly email?: string | undefined
  /** External account binding (RFC 8555 §7.3.4). The key is in base64url, as CAs provide it. */
  readonly binding?: { readonly keyId: string; readonly hmacKey: SecretText } | undefined
}

/** The maximum number of attempts per request, since a CA may reject any nonce (RFC 8555 §6.5). */
const NONCE_ATTEMPTS_MAX = 10
const NONCES_MAX = 16
const DIRECTORY_TTL_MS = 3_600_000

const parseDirectory = shapeValidator({
  newNonce: 'text',
  newAccount: 'text',
  newOrder: 'text',
  revokeCert: 'text?',
  renewalInfo: 'text?',
  meta: 'object?',
})
const parseAccount = shapeValidator({ status: 'text' })

type Directory = NonNullable<ReturnType<typeof parseDirectory>>

/**
 * Sends signed requests for one ACME account (RFC 8555 §6.2), registering it first if necessary.
 */
export class AcmeAccount {
  readonly #key: KeyObject
  private readonly options: Omit<AcmeAccountOptions, 'accountKey'>
  private readonly jwk: JWK
  /** Unused nonces from earlier responses, newest last. */
  private readonly nonces: string[] = []
  private cachedDirectory:
    | { readonly directory: Directory; readonly expiresAtMs: number }
    | undefined
  /**
   * The account registration, shared by concurrent orders: a promise for the account URL, and the
   * abort signal of the order that started the registration.
   */
  private registration: { readonly url: Promise<string>; readonly signal: AbortSignal } | undefined

  constructor({ accountKey, ...options }: AcmeAccountOptions) {
    this.options = options
    this.#key = createPrivateKey(accountKey)
    this.jwk = createPublicKey(this.#key).export({ format: 'jwk' })
  }

  async getDirectory(signal: AbortSignal): Promise<Directory> {
    if (
      this.cachedDirectory !== undefined &&
      performance.now() < this.cachedDirectory.expiresAtMs
    ) {
      return this.cachedDirectory.directory
    }
    const { json } = await this.get(String(this.options.directory), signal)
    const directory = requireValid(parseDirectory(json), 'directory')
    this.cachedDirectory = { directory, expiresAtMs: performance.now() + DIRECTORY_TTL_MS }
    return directory
  }

  /**
   * Returns the key authorization for a challenge: its token plus the account key's thumbprint (RFC
   * 8555 §8.1).
   */
  async getKeyAuthorization(token: string): Promise<string> {
    const { calculateJwkThumbprint } = await import('jose')
    return `${token}.${await calculateJwkThumbprint(this.jwk)}`
  }

  async get(url: string, signal: AbortSignal): Promise<AcmeResponse> {
    return requireSuccess(
      await sendAcmeRequest({ method: 'GET', url, tls: this.options.tls, signal }),
    )
  }

  /**
   * Sends a signed request, or a POST-as-GET if there is no payload (RFC 8555 §6.3). If the CA no
   * longer knows the account, registers it again and retries once.
   */
  async post(url: string, payload: object | undefined, signal: AbortSignal): Promise<AcmeResponse> {
    const send = async (): Promise<AcmeResponse> =>
      this.send({ url, kid: await this.getOrRegisterUrl(signal) }, payload, signal)
    try {
      return await send()
    } catch (error) {
      if (hasType(error, 'accountDoesNotExist')) {
        this.registration = undefined
        return send()
      }
      if (hasType(error, 'unauthorized')) await this.checkAccountActive(signal)
      throw error
    }
  }

  /**
   * Sends a request signed with the given P-256 key instead of the account key. Needs no account.
   */
  async postWithKey(
    { url, key: pem }: { readonly url: string; readonly key: string },
    payload: object,
    signal: AbortSignal,
  ): Promise<AcmeResponse> {
    const key = createPrivateKey(pem)
    const jwk = createPublicKey(key).export({ format: 'jwk' })
    return this.send({ url, jwk }, payload, signal, key)
  }

  /**
   * Looks up the account URL without creating an account (RFC 8555 §7.3.1). Returns undefined if
   * the CA does not know the key. Rejects with the code `account` if the account is deactivated or
   * revoked.
   */
  async lookUp(signal: AbortSignal): Promise<string | undefined> {
    const { newAccount: url } = await this.getDirectory(signal)
    let response: AcmeResponse
    try {
      response = await this.send({ url, jwk: this.jwk }, { onlyReturnExisting: true }, signal)
    } catch (error) {
      if (hasType(error, 'accountDoesNotExist')) return undefined
      if (!hasType(error, 'unauthorized')) throw error
      throw new AcmeError('account', 'the authority refuses the account', { cause: error })
    }
    const status = parseAccount(response.json)?.status
    if (status !== 'deactivated' && status !== 'revoked') return getAccountUrl(response)
    throw new AcmeError('account', `the account is ${status}`)
  }

  /** Returns the account URL, registering the key if the CA does not know it. */
  async getOrRegisterUrl(signal: AbortSignal): Promise<string> {
    const registration = (this.registration ??= { url: this.registerAccount(signal), signal })
    try {
      return await registration.url
    } catch (error) {
      if (this.registration === registration) this.registration = undefined
      // The registration was aborted by the order that started it. This order is still active, so
      // register again.
      if (registration.signal.aborted && !signal.aborted) return this.getOrRegisterUrl(signal)
      throw error
    }
  }

  /**
   * Rejects if the account is deactivated or revoked. The CA also returns `unauthorized` for a name
   * or order that the account may not use, so only an account lookup can tell the two cases apart.
   */
  private async checkAccountActive(signal: AbortSignal): Promise<void> {
    await this.lookUp(signal).catch((error: unknown) => {
      if (error instanceof AcmeError && error.code === 'account') throw error
    })
  }

  /**
   * Registers the account. First checks whether the account already exists, because some CAs accept
   * an external account binding only once.
   */
  private async registerAccount(signal: AbortSignal): Promise<string> {
    const existingUrl = await this.lookUp(signal)
    if (existingUrl !== undefined) return existingUrl
    const { newAccount: url } = await this.getDirectory(signal)
    return getAccountUrl(
      await this.send({ url, jwk: this.jwk }, await this.buildNewAccountPayload(url), signal),
    )
  }

  private async buildNewAccountPayload(url: string): Promise<object> {
    const { email = '', binding: accountBinding } = this.options
    const account = {
      termsOfServiceAgreed: true,
      ...(email !== '' && { contact: [`mailto:${email}`] }),
    }
    if (accountBinding === undefined) return account
    const key = Buffer.from(accountBinding.hmacKey.reveal(), 'base64url')
    const header = { alg: 'HS256', kid: accountBinding.keyId, url }
    return { ...account, externalAccountBinding: await signJws(header, this.jwk, key) }
  }

  private async send(
    header: JWSHeaderParameters & { readonly url: string },
    payload: object | undefined,
    signal: AbortSignal,
    key = this.#key,
  ): Promise<AcmeResponse> {
    const { url } = header
    const { tls } = this.options
    for (let attempt = 1; ; attempt++) {
      const nonce = this.nonces.pop() ?? (await this.fetchNonce(signal))
      const jws = await signJws({ ...header, alg: 'ES256', nonce }, payload, key)
      const body = JSON.stringify(jws)
      const response = await sendAcmeRequest({ method: 'POST', url, body, tls, signal })
      if (response.nonce !== undefined) this.nonces.push(response.nonce)
      if (this.nonces.length > NONCES_MAX) this.nonces.shift()
      try {
        return requireSuccess(response)
      } catch (error) {
        if (!hasType(error, 'badNonce') || attempt === NONCE_ATTEMPTS_MAX) throw error
        if (response.nonce === undefined) this.nonces.length = 0
      }
    }
  }

  private async fetchNonce(signal: AbortSignal): Promise<string> {
    const { newNonce: url } = await this.getDirectory(signal)
    const response = await sendAcmeRequest({ method: 'HEAD', url, tls: this.options.tls, signal })
    return requireValid(requireSuccess(response).nonce, 'nonce')
  }
}

async function signJws(
  header: JWSHeaderParameters,
  payload: object | undefined,
  key: KeyObject | Uint8Array,
): Promise<FlattenedJWS> {
  const { FlattenedSign } = await import('jose')
  const bytes = new TextEncoder().encode(payload === undefined ? '' : JSON.stringify(payload))
  return new FlattenedSign(bytes).setProtectedHeader(header).sign(key)
}

function getAccountUrl({ location }: AcmeResponse): string {
  const url = requireValid(location, 'account URL')
  parseHttpsUrl(url)
  return url
}
