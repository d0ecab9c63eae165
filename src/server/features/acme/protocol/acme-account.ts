import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import type { FlattenedJWS, JWK, JWSHeaderParameters } from 'jose'
import type { SecretText } from '../../../../config/schema/secret-text.ts'
import type { ClientTls } from '../../../../net/tls/client-tls.ts'
import { shaped } from '../../../../std/shape.ts'
import { AcmeError } from './acme-error.ts'
import { accepted, exchange, required, type AcmeResponse } from './acme-transport.ts'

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
  renewalInfo: 'text?',
})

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
      if (!hasType(error, 'accountDoesNotExist')) throw error
      this.registration = undefined
      return send()
    }
  }

  private async accountUrl(signal: AbortSignal): Promise<string> {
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
   * Returns the account's URL. It tries a look-up first: some authorities accept a binding once.
   */
  private async register(signal: AbortSignal): Promise<string> {
    const { newAccount: url } = await this.directory(signal)
    const header = { url, jwk: this.jwk }
    const response = await this.send(header, { onlyReturnExisting: true }, signal).catch(
      async (error: unknown) => {
        if (!hasType(error, 'accountDoesNotExist')) throw error
        return this.send(header, await this.newAccount(url), signal)
      },
    )
    return required(response.location, 'account URL')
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
  ): Promise<AcmeResponse> {
    const { url } = header
    const { tls } = this.options
    for (let attempt = 1; ; attempt++) {
      const nonce = this.nonces.pop() ?? (await this.newNonce(signal))
      const jws = await signJws({ ...header, alg: 'ES256', nonce }, payload, this.#key)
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

function hasType(error: unknown, type: string): boolean {
  return error instanceof AcmeError && error.type === type
}
