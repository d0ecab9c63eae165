import { setTimeout as wait } from 'node:timers/promises'
import type { InspectorUsers } from '#agent/agent-page.ts'
import { Agent } from '#agent/agent.ts'
import { AgentScreen, type Terminal } from '#agent/screen/agent-screen.ts'
import type { ListenerState } from '#agent/screen/listener-state.ts'
import { isLocalNodeDown } from '#agent/screen/local-node.ts'
import { fetchProxyUrl, watchListeners } from '#agent/screen/watch-listeners.ts'
import type { AgentConfig } from '#agent/settings.ts'
import { ANONYMOUS_PREFIX } from '#io/auth/tokens/account.ts'
import type { Logger } from '#io/log/logger.ts'
import type { StopOptions } from '#io/net/loop/serving-drain.ts'
import { ListenError } from '#io/net/socket/listen.ts'
import type { AccountInfo } from '#core/protocol/node-queries.ts'
import { TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { fetchAccountInfo, fetchEndpointStatus } from '#sdk/connect/node-queries.ts'
import { CodedError, describeError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { assert } from '#std/assert.ts'
import { shellQuote } from '#std/shell-quote.ts'
import type { EndpointLogin } from '../contexts/endpoint-login.ts'
import { DuplicateDetector } from './duplicate-detector.ts'
import { JsonScreen } from './json-screen.ts'
import { ReplacementGuard } from './replacement-guard.ts'
import { buildShareName, type ShareNameOptions } from './share-name.ts'

/** The port cannot be shared. The message says what to do. */
export class ShareError extends CodedError<'refused'> {
  override readonly name = 'ShareError'
}

export interface ShareOptions extends ShareNameOptions {
  /** An agent with one listener, whose endpoint ID is filled in once the account is known. */
  readonly config: AgentConfig
  readonly output: 'text' | 'json'
  readonly isPrivate: boolean
  readonly hasInspector: boolean
  readonly inspectorAddr?: HostPort | undefined
  readonly inspectorUsers?: InspectorUsers
  readonly inspectorMaxBodyBytes?: number
  readonly generatedPassword?: string | undefined
}

interface ShareEnvironment {
  readonly login: EndpointLogin | undefined
  readonly terminal: Terminal & { warn(text: string): void }
  readonly logger: Logger
}

const INSPECTOR_PORT = 4_040
const INSPECTOR_PORT_COUNT = 100
/** Short, so that Ctrl-C does not wait for WebSockets. */
const GRACE_PERIOD_MS = 250
/** How long the tunnels of a run that has just exited may take to disappear from the cluster. */
const RELEASE_WAIT_MS = 3_000
const RELEASE_POLL_MS = 250
/** A run that meets a duplicate this soon after connecting backs off. Later, it only warns. */
const COLLISION_WINDOW_MS = 5_000
const COLLISION_JITTER_MS = 2_000
/** How long to wait for a node on this machine to open its port. */
const LOCAL_NODE_WAIT_MS = 5_000
const LOCAL_NODE_POLL_MS = 100
const EARLY_LINES_MAX = 100

const DUPLICATE_PROBLEM = 'another listener uses this name and receives part of the traffic'
const NAME_TAKEN_HINT = 'Stop that run, or choose another name with --name.'
const OLD_NODE_ERROR = 'this node does not support sharing; upgrade it, or use "piko agent"'

/** One run of `piko http` or `piko tcp`: claims a name and shows the agent's state. */
export class Share {
  /** Whether a Piko node has answered at the configured URL. */
  hasReachedNode = false
  private readonly options: ShareOptions
  private readonly terminal: ShareEnvironment['terminal']
  private readonly hasLogin: boolean
  /** The agent's configuration without its listener. */
  private readonly idleConfig: AgentConfig
  private readonly agent: Agent
  private readonly screen: AgentScreen | JsonScreen
  /** Prints the traffic that arrived before the URL was printed. Undefined afterwards. */
  private earlyLines: (() => void)[] | undefined = []
  /** The node's time when the name was last seen to be free. */
  private claimedAtMs: number | undefined
  private replacementGuard: ReplacementGuard | undefined

  constructor(options: ShareOptions, { login, terminal, logger }: ShareEnvironment) {
    const { config } = options
    const { url, tls, tenantId } = login ?? config.connect
    this.options = options
    this.terminal = terminal
    this.hasLogin = login !== undefined
    this.idleConfig = {
      ...config,
      listeners: [],
      gracePeriodMs: GRACE_PERIOD_MS,
      connect: { ...config.connect, url, tls, tenantId: config.connect.tenantId || tenantId },
      server: {
        enabled: options.hasInspector,
        ui: true,
        bindAddr: { host: '127.0.0.1', port: INSPECTOR_PORT },
      },
    }
    this.screen = options.output === 'json' ? new JsonScreen(terminal) : new AgentScreen(terminal)
    this.agent = new Agent(this.idleConfig, logger, {
      token: login?.token,
      isSoleUpstream: true,
      inspectorUsers: options.inspectorUsers,
      inspectorMaxBodyBytes: options.inspectorMaxBodyBytes,
      getClaimedAtMs: () => this.claimedAtMs,
      checkDial: async (listenerId) => this.replacementGuard?.checkDial(listenerId),
      onRequest: (request) => this.showAfterHeader(() => this.screen.showRequest(request)),
      onTcpConnection: () => this.showAfterHeader(() => this.screen.showConnection()),
    })
  }

  /** Shares the port until `stop` is called. Rejects with a ShareError or a PikoError. */
  async run(): Promise<void> {
    const endpointId = buildShareName(await this.fetchPrefix(), this.options)
    const listeners = this.options.config.listeners.map((listener) => ({ ...listener, endpointId }))
    const command =
      listeners[0]?.protocol === 'tcp' ? await this.buildCommand(endpointId) : undefined
    await this.waitUntilFree(endpointId)
    if (this.options.hasInspector) await this.serveInspector()
    while (!this.agent.isShuttingDown) {
      this.agent.reload({ ...this.idleConfig, listeners })
      if ((await this.watch(endpointId, command)) === 'stopped') return
      // Two runs started at once. Each withdraws for a random time, and the first one back wins.
      this.replacementGuard = undefined
      this.agent.reload(this.idleConfig)
      await this.waitUntilFree(endpointId)
      await wait(Math.random() * COLLISION_JITTER_MS)
      await this.waitUntilFree(endpointId)
    }
  }

  async stop(options: StopOptions = {}): Promise<void> {
    await this.agent.shutdown({ ...options, shouldCloseIdle: true })
    if (this.screen instanceof AgentScreen) this.screen.flush()
  }

  abort(): void {
    this.agent.abort()
  }

  /** Makes the first query. Waits briefly for a local node, which may still be starting. */
  private async fetchAccount(): Promise<AccountInfo | undefined> {
    const { nodeTarget } = this.agent
    const deadlineMs = performance.now() + Math.min(LOCAL_NODE_WAIT_MS, nodeTarget.connectTimeoutMs)
    for (let attempt = 1; ; attempt++) {
      try {
        return await fetchAccountInfo(nodeTarget)
      } catch (error) {
        const mayRetry = performance.now() < deadlineMs && !this.agent.isShuttingDown
        if (!mayRetry || !isLocalNodeDown(nodeTarget.url, error)) throw error
      }
      if (attempt === 1)
        this.terminal.warn(`Waiting for a node at ${new URL(nodeTarget.url).host}...\n`)
      await wait(LOCAL_NODE_POLL_MS)
    }
  }

  private async fetchPrefix(): Promise<string> {
    const { isPrivate } = this.options
    const account = (await this.fetchAccount()) ?? refuse(OLD_NODE_ERROR)
    this.hasReachedNode = true
    if (!account.authentication) {
      if (!isPrivate) return ANONYMOUS_PREFIX
      const isTcp = this.options.config.listeners[0]?.protocol === 'tcp'
      const alternative = isTcp
        ? '"piko agent tcp", which admits anyone who can reach the node'
        : '"piko http --password"'
      refuse(
        'cannot share privately: this node has no authentication.\n' +
          `Log in to another node, or use ${alternative}.`,
      )
    }
    if (!account.sharing)
      refuse('sharing is off on this node; its operator can set sharing.enabled')
    return (
      (isPrivate ? account.private_prefix : account.public_prefix) ??
      refuse('this token has no account to share under; ask the operator for a personal token')
    )
  }

  /** Checks who can reach the endpoint, and waits briefly for its last listener to disappear. */
  private async waitUntilFree(endpointId: string): Promise<void> {
    const deadlineMs = performance.now() + RELEASE_WAIT_MS
    do {
      const status =
        (await fetchEndpointStatus(this.agent.nodeTarget, endpointId)) ?? refuse(OLD_NODE_ERROR)
      this.checkAccess(endpointId, status.access, status.access_description)
      this.claimedAtMs = status.time_ms
      if (status.listeners === 0) return
      await wait(RELEASE_POLL_MS)
    } while (performance.now() < deadlineMs)
    refuse(
      `${endpointId} is already being shared, from this or another machine.\n` + NAME_TAKEN_HINT,
    )
  }

  private checkAccess(endpointId: string, access: string, description: string): void {
    if (this.options.isPrivate && access !== 'restricted')
      refuse(`cannot share ${endpointId} privately. The node reports this access:\n${description}`)
  }

  private async serveInspector(): Promise<void> {
    const { service, inspectorAddr } = this.options
    if (inspectorAddr !== undefined) {
      return this.agent.serveMetrics(inspectorAddr).catch((error: unknown) => {
        if (!(error instanceof ListenError)) throw error
        refuse(
          `cannot serve the inspector: ${describeError(error.cause)}\nChange --inspector-addr.`,
        )
      })
    }
    const { host } = this.idleConfig.server.bindAddr
    for (let port = INSPECTOR_PORT; port < INSPECTOR_PORT + INSPECTOR_PORT_COUNT; port++) {
      // The service may not be running yet. Taking its port would publish the inspector.
      if (port === service.port) continue
      try {
        return await this.agent.serveMetrics({ host, port })
      } catch (error) {
        if (!(error instanceof ListenError)) throw error
      }
    }
    await this.agent.serveMetrics({ host, port: 0 })
  }

  /** Returns the command that clients of a TCP share run. It avoids privileged local ports. */
  private async buildCommand(endpointId: string): Promise<string> {
    const { port } = this.options.service
    const localPort = port < 1_024 ? 10_000 + port : port
    if (this.hasLogin) return `piko forward ${endpointId} ${localPort}`
    const { nodeTarget } = this.agent
    const url = (await fetchProxyUrl(nodeTarget)) ?? nodeTarget.url
    const tenantFlag = nodeTarget.tenantId
      ? ` --connect.tenant-id ${shellQuote(nodeTarget.tenantId)}`
      : ''
    const variables = `PIKO_URL=${shellQuote(url)} PIKO_TOKEN=<token>`
    return `${variables} piko forward tcp ${localPort} ${endpointId}${tenantFlag}`
  }

  /** Shows the listener's state until the share stops, fails or collides with another run. */
  private async watch(
    endpointId: string,
    command: string | undefined,
  ): Promise<'stopped' | 'collided'> {
    const { agent } = this
    const tunnels = agent.activeListeners[0]?.listener.tunnels
    assert(tunnels !== undefined, 'a share has one listener')
    const duplicates = new DuplicateDetector(tunnels)
    const guard = new ReplacementGuard(
      agent.nodeTarget,
      { endpointId, claimedAtMs: this.claimedAtMs },
      tunnels,
    )
    this.replacementGuard = guard
    const details = { inspectorUrl: agent.inspectorUrl, password: this.options.generatedPassword }
    let connectedAtMs: number | undefined
    for await (const [state] of watchListeners(agent)) {
      if (guard.isReplaced)
        refuse(
          `another run took over ${endpointId} while this one was offline.\n${NAME_TAKEN_HINT}`,
        )
      const { isConnected, lastError } = tunnels
      if (!isConnected && lastError?.retryable === false) throw lastError
      if (isConnected) connectedAtMs ??= performance.now()
      const hasDuplicate = await duplicates.check()
      if (state === undefined || agent.isShuttingDown) break
      if (hasDuplicate && performance.now() - (connectedAtMs ?? 0) < COLLISION_WINDOW_MS)
        return 'collided'
      guard.poll(hasDuplicate)
      if (state.access === 'public' || state.access === 'mixed')
        this.checkAccess(state.endpointId, state.access, state.accessDescription)
      const problems = { ...state.problems, ...(hasDuplicate && { duplicate: DUPLICATE_PROBLEM }) }
      if (state.url !== undefined) agent.page?.sharedUrls.set(state.endpointId, state.url)
      this.screen.update(
        [{ ...state, problems, command: command ?? this.buildCurlCommand(state) }],
        details,
      )
      for (const show of this.earlyLines ?? []) show()
      this.earlyLines = undefined
    }
    return 'stopped'
  }

  /** Returns the command that clients of an HTTP share run, unless the URL is all they need. */
  private buildCurlCommand({ url, command }: ListenerState): string | undefined {
    if (!this.options.isPrivate) return command
    const { tenantId } = this.agent.nodeTarget
    const tenantFlag = tenantId ? ` -H ${shellQuote(`${TENANT_HEADER}: ${tenantId}`)}` : ''
    const token = this.hasLogin ? '$(piko token print)' : '$TOKEN'
    return `${command ?? `curl ${url}`} -H "Authorization: Bearer ${token}"${tenantFlag}`
  }

  private showAfterHeader(show: () => void): void {
    if (this.earlyLines === undefined) show()
    else if (this.earlyLines.length < EARLY_LINES_MAX) this.earlyLines.push(show)
  }
}

function refuse(message: string): never {
  throw new ShareError('refused', message)
}
