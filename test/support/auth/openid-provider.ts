import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { Provider } from 'oidc-provider'
import { cleanUp } from '../runner/clean-up.ts'
import { makeSigningKey, type SigningKey } from './token-keys.ts'

/** The claims of each user, by the name that is their `sub`. */
export type Users = Record<string, Record<string, unknown>>

export const USERS: Users = {
  alice: { email: 'alice@example.com', email_verified: true, groups: ['ops', 'staff'] },
  bob: { email: 'bob@example.com', email_verified: true, groups: ['staff'] },
}

const FORM = `<!doctype html><html lang="en"><title>Provider</title><h1>Provider</h1>
<form method="post"><label>User <input name="user"></label> <button>Continue</button></form>`

/**
 * Generating an RSA key is slow, so providers rotate through shared keys. Two in one test differ.
 */
const KEYS: SigningKey[] = []
let providerCount = 0

const HOUR_S = 3_600

/**
 * A real OpenID provider (`oidc-provider`) on loopback. Its form asks for a user's name, and it
 * consents to everything. By default only its userinfo has claims besides `sub`.
 */
export class OpenIdProvider {
  /** A test may modify the users. */
  readonly users: Users = structuredClone(USERS)
  /** The paths of all requests. */
  readonly asked: string[] = []
  /** While it is true, every request loses its connection. */
  isDown = false
  /** While it is true, requests to redeem a code get no response. */
  ignoresTokenRequests = false
  issuer = ''
  provider

  /** `configuration` is that of `oidc-provider`. Closed after the test. */
  static async start(configuration = {}): Promise<OpenIdProvider> {
    const started = new OpenIdProvider()
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    cleanUp(async () => {
      server.closeAllConnections()
      server.close()
    })
    started.issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    started.provider = new Provider(started.issuer, started.configured(configuration))
    const respond = started.provider.callback()
    server.on('request', (request, response) => {
      started.asked.push(request.url?.split('?')[0] ?? '')
      if (started.ignoresTokenRequests && request.url === '/token') return
      if (started.isDown) request.socket.destroy()
      else if (!request.url?.startsWith('/interaction/')) respond(request, response)
      else started.interact(request, response).catch(() => response.writeHead(400).end())
    })
    return started
  }

  /** Registers a client, with the metadata of RFC 7591. */
  async addClient(metadata: { client_id: string } & Record<string, unknown>): Promise<void> {
    await this.provider.Client.adapter.upsert(metadata.client_id, metadata)
  }

  /** Logs the user in as a new browser would. Resolves with the first URL outside the provider. */
  async logIn(authorizationUrl: string | URL, user: string): Promise<URL> {
    const cookies = new Map<string, string>()
    let url = new URL(authorizationUrl)
    while (url.origin === this.issuer) {
      const isForm = url.pathname.startsWith('/interaction/')
      const response = await fetch(url, {
        redirect: 'manual',
        headers: { cookie: [...cookies.values()].join('; ') },
        ...(isForm && { method: 'POST', body: new URLSearchParams({ user }) }),
      })
      for (const cookie of response.headers.getSetCookie()) {
        cookies.set(cookie.split('=')[0], cookie.split(';')[0])
      }
      const body = await response.text()
      const location = response.headers.get('location')
      if (location === null) throw new Error(`${url.pathname}: ${response.status} ${body}`)
      url = new URL(location, url)
    }
    return url
  }

  private configured({ features = {}, ...configuration }) {
    const { privateKey } = (KEYS[providerCount++ % 2] ??= makeSigningKey('RS256'))
    const lifetimes = ['AccessToken', 'Grant', 'IdToken', 'Interaction', 'Session']
    return {
      jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }] },
      cookies: { keys: [randomUUID()] },
      claims: { email: ['email', 'email_verified'], profile: ['name', 'groups', 'team'] },
      ttl: Object.fromEntries(lifetimes.map((name) => [name, HOUR_S])),
      features: { devInteractions: { enabled: false }, ...features },
      findAccount: (_context, sub) => ({
        accountId: sub,
        claims: () => ({ ...this.users[sub], sub }),
      }),
      renderError: (context, error) => (context.body = JSON.stringify(error)),
      ...configuration,
    }
  }

  private async interact(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { provider } = this
    const { prompt, params, session } = await provider.interactionDetails(request, response)
    const finish = async (result) => provider.interactionFinished(request, response, result)
    if (prompt.name === 'login') {
      if (request.method === 'GET') {
        response.writeHead(200, { 'content-type': 'text/html' }).end(FORM)
        return undefined
      }
      const user = new URLSearchParams(await text(request)).get('user') ?? ''
      if (user in this.users) return finish({ login: { accountId: user } })
      return finish({ error: 'access_denied', error_description: `no user ${user}` })
    }
    const grant = new provider.Grant({ accountId: session.accountId, clientId: params.client_id })
    grant.addOIDCScope(params.scope ?? '')
    for (const [resource, scopes] of Object.entries(prompt.details.missingResourceScopes ?? {})) {
      grant.addResourceScope(resource, scopes.join(' '))
    }
    return finish({ consent: { grantId: await grant.save() } })
  }
}
