import { hash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { SignJWT } from 'jose'
import { cleanUp } from '../runner/clean-up.ts'
import { makeSigningKey, publicJwk, secondsFromNow, type SigningKey } from './token-keys.ts'

type Claims = Record<string, unknown>

/** A person in the provider's directory. */
interface Account {
  readonly upn: string
  readonly groups?: readonly string[]
  readonly roles?: readonly string[]
}

/** The user and request for which a token is issued. */
interface TokenContext {
  readonly account: Account
  readonly scopes: readonly string[]
  readonly origin: string
}

/** The ways in which providers differ. */
export interface ProviderQuirks {
  /** The path of the issuer. */
  readonly path: string
  readonly metadata?: (origin: string) => Claims
  /** Claims besides those that OpenID Connect Core §2 requires. */
  readonly idToken?: (context: TokenContext) => Claims
  readonly accessToken?: (context: TokenContext) => Claims
  /** Claims besides `sub`, or an error status. */
  readonly userinfo?: (context: TokenContext) => Claims | number
  /** Returns the OAuth error code for a request to `/authorize`, `/device` or `/token`, if any. */
  readonly refuse?: (path: string, parameters: URLSearchParams) => string | undefined
  /** The name of `verification_uri` in the device response. */
  readonly verificationField?: string
  /** Whether it issues refresh tokens without the scope `offline_access`. */
  readonly isAlwaysOffline?: boolean
}

/** Google, by its guides to OpenID Connect, desktop apps and limited-input devices. */
export function googleQuirks(clientType: 'desktop' | 'tv'): ProviderQuirks {
  return {
    path: '',
    verificationField: 'verification_url',
    isAlwaysOffline: true,
    idToken: ({ account: { upn } }) => ({
      email: upn,
      email_verified: true,
      hd: upn.split('@')[1],
    }),
    refuse: (path, parameters) => {
      if (parameters.get('scope')?.includes('offline_access')) return 'invalid_scope'
      if (path === '/token') return parameters.has('client_secret') ? undefined : 'invalid_request'
      return (path === '/device') === (clientType === 'tv') ? undefined : 'invalid_client'
    },
  }
}

export const TENANT_ID = 'aaaabbbb-0000-cccc-1111-dddd2222eeee'
const OVERAGE = 200

/**
 * Entra's v2.0 endpoint, by Microsoft's references of ID token, access token and optional claims,
 * and of userinfo. It never sends `email_verified`, and `auth_time` only when it is asked to.
 */
export const ENTRA: ProviderQuirks = {
  path: `/${TENANT_ID}/v2.0`,
  metadata: () => ({ cloud_instance_name: 'microsoftonline.com' }),
  // In this tenant, only administrators may consent.
  refuse: (_path, query) => (query.get('prompt') === 'consent' ? 'access_denied' : undefined),
  idToken: (context) => ({ ...entraClaims(context), email: context.account.upn }),
  accessToken: (context) => ({ ...entraClaims(context), scp: context.scopes.join(' ') }),
  userinfo: ({ account }) => ({ name: 'A Name', email: account.upn }),
}

function entraClaims({ account: { upn, groups = [], roles }, origin }: TokenContext): Claims {
  const sources = { src1: { endpoint: `${origin}/getMemberObjects` } }
  return {
    ...(groups.length > OVERAGE
      ? { _claim_names: { groups: 'src1' }, _claim_sources: sources }
      : { groups }),
    roles,
    preferred_username: upn,
    oid: hash('md5', upn),
    tid: TENANT_ID,
    ver: '2.0',
  }
}

/**
 * AD FS, by Microsoft's concepts and FAQ of it, and [MS-OIDCE]. The claims of an API's rules reach
 * the ID token with the scope `allatclaims`; userinfo then refuses the token. Otherwise it has only
 * `sub`.
 */
export const AD_FS: ProviderQuirks = {
  path: '/adfs',
  metadata: (origin) => ({ access_token_issuer: `${origin}/adfs/services/trust` }),
  idToken: (context) => ({
    upn: context.account.upn,
    unique_name: `CORP\\${context.account.upn.split('@')[0]}`,
    ...(context.scopes.includes('allatclaims') && adFsClaims(context)),
  }),
  accessToken: (context) => ({
    ...adFsClaims(context),
    iss: `${context.origin}/adfs/services/trust`,
  }),
  userinfo: ({ scopes }) => (scopes.includes('allatclaims') ? 401 : {}),
}

function adFsClaims({ account: { upn, groups = [] }, scopes }: TokenContext): Claims {
  return { upn, group: groups.length === 1 ? groups[0] : groups, scp: scopes.join(' '), ver: '1.0' }
}

let key: SigningKey | undefined

/**
 * Imitates the quirks of a provider that cannot run here, or bugs that `oidc-provider` does not
 * have. It verifies neither the client nor PKCE.
 */
export class FakeProvider {
  /** A test may change all of these. */
  readonly users: Record<string, Account> = {
    alice: { upn: 'alice@example.com', groups: ['ops', 'staff'], roles: ['Ops'] },
    bob: { upn: 'bob@example.com', groups: ['staff'] },
  }
  quirks: ProviderQuirks
  metadataPath: string
  metadata: Claims = {}
  /** How far its clock is ahead. */
  aheadS = 0
  /** The age of the user's session at the provider, unless a login forces reauthentication. */
  sessionAgeS = 3_600
  ignoresPrompt = false
  readonly asked: string[] = []
  origin = ''
  issuer = ''
  private readonly logins = new Map<string, { user: string; query: URLSearchParams }>()

  private constructor(quirks: ProviderQuirks) {
    this.quirks = quirks
    this.metadataPath = `${quirks.path.replace(/\/$/, '')}/.well-known/openid-configuration`
  }

  /** Closed after the test. */
  static async start(quirks: ProviderQuirks): Promise<FakeProvider> {
    const provider = new FakeProvider(quirks)
    const server = createServer((request, response) => {
      void provider.respond(request).then((result) => {
        if (typeof result === 'number') return response.writeHead(result).end()
        if ('error' in result) response.statusCode = 400
        return response.setHeader('content-type', 'application/json').end(JSON.stringify(result))
      })
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    cleanUp(async () => {
      server.closeAllConnections()
      server.close()
    })
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    provider.origin = origin
    provider.issuer = origin + quirks.path
    provider.metadata = {
      issuer: provider.issuer,
      authorization_endpoint: `${origin}/authorize`,
      token_endpoint: `${origin}/token`,
      device_authorization_endpoint: `${origin}/device`,
      userinfo_endpoint: `${origin}/userinfo`,
      jwks_uri: `${origin}/keys`,
      claims_supported: ['sub', 'auth_time'],
      ...quirks.metadata?.(origin),
    }
    return provider
  }

  async addClient(): Promise<void> {}

  /** Resolves with the URL of the callback. */
  async logIn(authorizationUrl: string | URL, user: string): Promise<URL> {
    const query = new URL(authorizationUrl).searchParams
    const code = randomUUID()
    this.logins.set(code, { user, query })
    const error = this.quirks.refuse?.('/authorize', query)
    const back = new URLSearchParams({
      ...(error ? { error } : { code }),
      state: query.get('state'),
    })
    return new URL(`${query.get('redirect_uri')}?${back.toString()}`)
  }

  /** A pairwise subject identifier: opaque, and different for each client. */
  subjectOf(user: string, clientId = 'piko'): string {
    return hash('sha256', `${clientId} ${user}`, 'base64url')
  }

  async accessToken(user: string, audience: string, more: Claims = {}): Promise<string> {
    const claims = this.quirks.accessToken?.(this.context(user, 'tools')) ?? { scope: 'tools' }
    return this.sign({ sub: this.subjectOf(user, audience), aud: audience, ...claims, ...more })
  }

  private async respond(request: IncomingMessage): Promise<Claims | number> {
    this.asked.push(request.url)
    if (request.url === this.metadataPath) return this.metadata
    if (request.url === '/keys') return { keys: [publicJwk(signingKey(), { kid: 'a', x5t: 'a' })] }
    if (request.url === '/token' || request.url === '/device') {
      const form = new URLSearchParams(await text(request))
      const error = this.quirks.refuse?.(request.url, form)
      if (error !== undefined) return { error }
      if (request.url === '/device') return this.approveDevice(form)
      return this.tokens(form.get('code') ?? form.get('device_code') ?? form.get('refresh_token'))
    }
    if (request.url !== '/userinfo') return 404
    const { user, query } = this.logins.get(request.headers.authorization.replace('Bearer ', ''))
    const claims = this.quirks.userinfo?.(this.context(user, query.get('scope'))) ?? {}
    return typeof claims === 'number'
      ? claims
      : { sub: this.subjectOf(user, query.get('client_id')), ...claims }
  }

  /** Issues a device code that Alice has already approved. */
  private approveDevice(query: URLSearchParams): Claims {
    const code = randomUUID()
    this.logins.set(code, { user: 'alice', query })
    const link = { [this.quirks.verificationField ?? 'verification_uri']: `${this.origin}/verify` }
    return { ...link, device_code: code, user_code: 'ABCD', expires_in: 900, interval: 0.01 }
  }

  private async tokens(code: string): Promise<Claims> {
    const { user, query } = this.logins.get(code)
    const isAsked = query.get('prompt') === 'login' && !this.ignoresPrompt
    const idToken = await this.sign({
      sub: this.subjectOf(user, query.get('client_id')),
      aud: query.get('client_id'),
      nonce: query.get('nonce') ?? undefined,
      jti: randomUUID(),
      ...(query.has('max_age') && {
        auth_time: secondsFromNow(this.aheadS - (isAsked ? 0 : this.sessionAgeS)),
      }),
      ...this.quirks.idToken?.(this.context(user, query.get('scope'))),
    })
    const isOffline = this.quirks.isAlwaysOffline ?? query.get('scope').includes('offline_access')
    return {
      token_type: 'bearer',
      access_token: code,
      expires_in: 3_600,
      id_token: idToken,
      ...(isOffline && { refresh_token: code }),
    }
  }

  private context(user: string, scope: string): TokenContext {
    return { account: this.users[user], scopes: scope.split(' '), origin: this.origin }
  }

  private async sign(claims: Claims): Promise<string> {
    const now = secondsFromNow(this.aheadS)
    return new SignJWT({ iss: this.issuer, iat: now, nbf: now, exp: now + 3_600, ...claims })
      .setProtectedHeader({ typ: 'JWT', alg: 'RS256', kid: 'a' })
      .sign(signingKey().privateKey)
  }
}

function signingKey(): SigningKey {
  return (key ??= makeSigningKey('RS256'))
}
