import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import type { FlattenedJWS, JWK, JWSHeaderParameters } from 'jose'
import type { SecretText } from '../../../../config/schema/secret-text.ts'
import type { ClientTls } from '../../../../net/tls/client-tls.ts'
import { shaped } from '../../../../std/shape.ts'
import { AcmeError, hasType } from './acme-error.ts'
import { accepted, exchange, httpsUrl, required, type AcmeResponse } from './acme-transport.ts'

export interface AcmeAccountOptions {
  readonly directory: URL | string
  /** The TLS settings for connections to the authority, such as the roots to trust. */
  readonly tls?: ClientTls | undefined
  /** PEM, from `newPrivateKey`. The key identifies the account, which the first order creates. */
  readonly accountKey: string
  readonly email?: string | undefined
  /** External account binding (RFC 8555 §7.3.4). The key is base64url, as authorities give it. */
  readonly binding?: { readonly keyId: string; readonly hmacKey: SecretText } | undefined
}

/** An authority may refuse any nonce (RFC 8555 §6.5), so a request is sent up to this often. */
const NONCE_ATTEMPTS_MAX = 10
const NONCES_MAX = 16
const DIRECTORY_AGE_MAX_MS = 3_600_000

const parseDirectory = shaped({
  newNonce: 'text',
  newAccount: 'text',
  newOrder: 'text',
  revokeCert: 'text?',
  renewalInfo: 'text?',
  meta: 'object?',
})
const parseAccount = shaped({ status: 'text' })

type Directory = NonNullable<ReturnType<typeof parseDirectory>>

/** Sends the signed requests of one account (RFC 8555 §6.2), and registers it when it is new. */
export class AcmeAccount {
  readonly #key: KeyObject
  private readonly options: Omit<AcmeAccountOptions, 'accountKey'>
  private readonly jwk: JWK
  /** Unused nonces from earlier responses, the newest last. */
  private readonly nonces: string[] = []
  private known: { readonly directory: Directory; readonly untilMs: number } | undefined
  /**
   * The account's URL, which concurrent orders share, and the signal of the order that asked first.
   */
  private registration: { readonly url: Promise<string>; readonly signal: AbortSignal } | undefined

  constructor({ accountKey, ...options }: AcmeAccountOptions) {
    this.options = options
    this.#key = createPrivateKey(accountKey)
    this.jwk = createPublicKey(this.#key).export({ format: 'jwk' })
  }

  async directory(signal: AbortSignal): Promise<Directory> {
    if (this.known !== undefined && performance.now() < this.known.untilMs) {
      return this.known.directory
    }
    const { json } = await this.get(String(this.options.directory), signal)
    const directory = required(parseDirectory(json), 'directory')
    this.known = { directory, untilMs: performance.now() + DIRECTORY_AGE_MAX_MS }
    return directory
  }

  /** The response to a challenge: its token and the thumbprint of the key (RFC 8555 §8.1). */
  async keyAuthorization(token: string): Promise<string> {
    const { calculateJwkThumbprint } = await import('jose')
    return `${token}.${await calculateJwkThumbprint(this.jwk)}`
  }

  async get(url: string, signal: AbortSignal): Promise<AcmeResponse> {
    return accepted(await exchange({ method: 'GET', url, tls: this.options.tls, signal }))
  }

  /**
   * Sends a signed request. Without a payload it is a POST-as-GET (RFC 8555 §6.3). If the authority
   * no longer knows the account, it registers again and repeats the request once.
   */
  async post(url: string, payload: object | undefined, signal: AbortSignal): Promise<AcmeResponse> {
    const send = async (): Promise<AcmeResponse> =>
      this.send({ url, kid: await this.accountUrl(signal) }, payload, signal)
    try {
      return await send()
    } catch (error) {
      if (hasType(error, 'accountDoesNotExist')) {
        this.registration = undefined
        return send()
      }
      if (hasType(error, 'unauthorized')) await this.checkAlive(signal)
      throw error
    }
  }

  /** Sends a request that another key of the curve P-256 signs, without any account. */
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
   * Asks for the account's URL, and creates nothing (RFC 8555 §7.3.1). Undefined if the authority
   * does not know the key. Rejects with the code `account` if the account is dead.
   */
  async lookUp(signal: AbortSignal): Promise<string | undefined> {
    const { newAccount: url } = await this.directory(signal)
    let response: AcmeResponse
    try {
      response = await this.send({ url, jwk: this.jwk }, { onlyReturnExisting: true }, signal)
    } catch (error) {
      if (hasType(error, 'accountDoesNotExist')) return undefined
      if (!hasType(error, 'unauthorized')) throw error
      throw new AcmeError('account', 'the authority refuses the account', { cause: error })
    }
    const status = parseAccount(response.json)?.status
    if (status !== 'deactivated' && status !== 'revoked') return accountUrlOf(response)
    throw new AcmeError('account', `the account is ${status}`)
  }

  /** The account's URL. It registers the key if the authority does not know it. */
  async accountUrl(signal: AbortSignal): Promise<string> {
    const registration = (this.registration ??= { url: this.register(signal), signal })
    try {
      return await registration.url
    } catch (error) {
      if (this.registration === registration) this.registration = undefined
      // The order that began the registration was aborted, but this one was not: begin another.
      if (registration.signal.aborted && !signal.aborted) return this.accountUrl(signal)
      throw error
    }
  }

  /**
   * Rejects if the account is dead. `unauthorized` is also the error for a name or an order that
   * the account may not use, so only a request about the account itself can tell.
   */
  private async checkAlive(signal: AbortSignal): Promise<void> {
    await this.lookUp(signal).catch((error: unknown) => {
      if (error instanceof AcmeError && error.code === 'account') throw error
    })
  }

  /** It tries a look-up first: some authorities accept a binding once. */
  private async register(signal: AbortSignal): Promise<string> {
    const known = await this.lookUp(signal)
    if (known !== undefined) return known
    const { newAccount: url } = await this.directory(signal)
    return accountUrlOf(await this.send({ url, jwk: this.jwk }, await this.newAccount(url), signal))
  }

  private async newAccount(url: string): Promise<object> {
    const { email = '', binding } = this.options
    const account = {
      termsOfServiceAgreed: true,
      ...(email !== '' && { contact: [`mailto:${email}`] }),
    }
    if (binding === undefined) return account
    const key = Buffer.from(binding.hmacKey.reveal(), 'base64url')
    const header = { alg: 'HS256', kid: binding.keyId, url }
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
      const nonce = this.nonces.pop() ?? (await this.newNonce(signal))
      const jws = await signJws({ ...header, alg: 'ES256', nonce }, payload, key)
      const body = JSON.stringify(jws)
      const response = await exchange({ method: 'POST', url, body, tls, signal })
      if (response.nonce !== undefined) this.nonces.push(response.nonce)
      if (this.nonces.length > NONCES_MAX) this.nonces.shift()
      try {
        return accepted(response)
      } catch (error) {
        if (!hasType(error, 'badNonce') || attempt === NONCE_ATTEMPTS_MAX) throw error
        if (response.nonce === undefined) this.nonces.length = 0
      }
    }
  }

  private async newNonce(signal: AbortSignal): Promise<string> {
    const { newNonce: url } = await this.directory(signal)
    const response = await exchange({ method: 'HEAD', url, tls: this.options.tls, signal })
    return required(accepted(response).nonce, 'nonce')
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

function accountUrlOf({ location }: AcmeResponse): string {
  const url = required(location, 'account URL')
  httpsUrl(url)
  return url
}
