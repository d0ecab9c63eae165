import { WebSocketServer } from 'ws'
import type { HostPort } from '#std/host-port.ts'
import { cleanUp } from '../runner/clean-up.ts'
import { startBalancer, startMember, type ClusterMember } from '../piko/cluster.ts'
import { send } from '../http/http-client.ts'
import { HttpService } from '../http/http-service.ts'
import { OpenIdProvider } from './openid-provider.ts'
import { startAgentOf } from '../piko/piko.ts'

export const CLUSTER_SECRET = 'a secret of the cluster with 32 bytes or more'
export const CLIENT_SECRET = 'the-secret_of: the client+/%'

/** The claims that admit every user of the provider. `startNode` fills in its issuer. */
export const ANY_USER = { iss: ['<issuer>'] }

const RULES = [
  { endpoint: 'grafana', path: '/open', allow: ['public'] },
  { endpoint: 'grafana', allow: ['login'], claims: { groups: ['ops'] } },
  { endpoint: 'wiki', allow: ['login'], claims: ANY_USER },
]

export interface NodeOptions {
  readonly access?: readonly object[]
  /** Further settings of these sections. */
  readonly proxy?: object
  readonly login?: object
  readonly cluster?: object
  readonly admin?: object
  readonly flags?: readonly string[]
}

/**
 * A provider, and a service behind the endpoints `grafana`, `wiki` and `www`. Load balancers
 * forward to `nodes`. Their hosts end in `.piko.localhost`, which browsers treat as secure and
 * same-site.
 */
export class LoginFixture {
  nodes: ClusterMember[] = []
  provider: OpenIdProvider
  service: HttpService
  proxy: HostPort
  admin: HostPort
  /** The scripts that the service serves, by path. */
  readonly scripts = new Map<string, string>()
  private started = 0

  static async start(providerConfiguration = {}): Promise<LoginFixture> {
    return LoginFixture.with(await OpenIdProvider.start(providerConfiguration))
  }

  /** With an `OpenIdProvider` or a `FakeProvider`. */
  static async with(provider): Promise<LoginFixture> {
    const fixture = new LoginFixture()
    fixture.provider = provider
    fixture.proxy = await startBalancer(() => fixture.nodes.map(({ addresses }) => addresses.proxy))
    fixture.admin = await startBalancer(() => fixture.nodes.map(({ addresses }) => addresses.admin))
    fixture.service = await startService(fixture.scripts)
    await fixture.provider.addClient({
      client_id: 'piko',
      client_secret: CLIENT_SECRET,
      redirect_uris: [fixture.url('piko-login'), fixture.adminUrl].map(
        (url) => `${url}/_piko/callback`,
      ),
    })
    return fixture
  }

  get adminUrl(): string {
    return `http://admin.piko.localhost:${this.admin.port}`
  }

  /** An `admin.login` config that gives alice write access and bob read access. */
  get adminLogin() {
    const claims = { read: { groups: ['staff'] }, write: { groups: ['ops'] } }
    return { ...this.client, url: this.adminUrl, ...claims }
  }

  url(endpointId: string, path = ''): string {
    return `http://${endpointId}.piko.localhost:${this.proxy.port}${path}`
  }

  /** Starts a node with an agent, and makes it the only one behind the balancers. */
  async startNode(options: NodeOptions = {}): Promise<ClusterMember> {
    const { access = RULES, login, cluster, admin = {}, flags = [] } = options
    const proxy = { public_url: this.url('*'), login: { ...this.client, ...login }, access }
    Object.assign(proxy, options.proxy)
    const settings = { cluster: { secret: CLUSTER_SECRET, ...cluster }, proxy, admin }
    const yaml = JSON.stringify(settings).replaceAll(ANY_USER.iss[0], this.provider.issuer)
    this.started += 1
    const node = await startMember(`n${this.started}`, flags, yaml)
    const endpointIds = ['grafana', 'wiki', 'www']
    await startAgentOf(node.addresses.upstream, this.service, { endpointIds })
    await node.log.logged('upstream connected', endpointIds.length)
    this.nodes = [node]
    return node
  }

  private get client() {
    return { issuer: this.provider.issuer, client_id: 'piko', client_secret: CLIENT_SECRET }
  }
}

/** The service shows the user's name, echoes on WebSockets, and sends the headers in the query. */
async function startService(scripts: Map<string, string>): Promise<HttpService> {
  const service = await HttpService.start(({ headers, url = '' }, response) => {
    if (scripts.has(url)) {
      response.writeHead(200, { 'content-type': 'text/javascript' }).end(scripts.get(url))
      return
    }
    const asked = [...new URLSearchParams(url.split('?')[1])].flat()
    response.writeHead(200, ['content-type', 'text/html', ...asked])
    response.end(`<!doctype html><h1>Hello ${String(headers['x-forwarded-user'] ?? 'you')}</h1>`)
  })
  new WebSocketServer({ server: service.server }).on('connection', (socket) => {
    socket.on('error', () => {}).on('message', (data) => socket.send(data))
  })
  cleanUp(async () => service.close())
  return service
}

export const NAVIGATION = { 'sec-fetch-mode': 'navigate', 'sec-fetch-site': 'none' }

/** A client that stores cookies by host like a browser, and does not follow redirects. */
export class Visitor {
  readonly cookies = new Map<string, Map<string, string>>()
  private readonly provider: OpenIdProvider

  constructor({ provider }: LoginFixture) {
    this.provider = provider
  }

  cookieFor(url: string | URL): string {
    return [...(this.cookies.get(new URL(url).hostname)?.values() ?? [])].join('; ')
  }

  async request(url: string | URL, headers: object = NAVIGATION, options = {}) {
    const { host, hostname, port, pathname, search } = new URL(url)
    const response = await send(
      { host: '127.0.0.1', port: Number(port) },
      {
        path: pathname + search,
        headers: { 'x-piko-endpoint': '', host, cookie: this.cookieFor(url), ...headers },
        ...options,
      },
    )
    const jar = this.cookies.get(hostname) ?? new Map()
    this.cookies.set(hostname, jar)
    for (const cookie of response.headers['set-cookie'] ?? []) {
      if (cookie.includes('Max-Age=0')) jar.delete(cookie.split('=')[0])
      else jar.set(cookie.split('=')[0], cookie.split(';')[0])
    }
    return { ...response, text: response.body.toString(), next: response.headers.location ?? '' }
  }

  /** Logs in at the provider; resolves with the URL of the callback. */
  async callbackUrl(url: string, user: string, options = {}): Promise<URL> {
    return this.provider.logIn((await this.request(url, NAVIGATION, options)).next, user)
  }

  async handOffUrl(url: string, user: string, options = {}): Promise<string> {
    return (await this.request(await this.callbackUrl(url, user, options))).next
  }

  /** Resolves with the response of the page to which the login returns. */
  async logIn(url: string, user: string) {
    return this.request((await this.request(await this.handOffUrl(url, user))).next)
  }
}
