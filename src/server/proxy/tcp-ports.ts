import { createServer, type Server, type Socket } from 'node:net'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { abortSocket } from '#io/net/socket/abort-socket.ts'
import { boundPort, listen } from '#io/net/socket/listen.ts'
import { errorCode, toError } from '#std/errors.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { authorizesClients, type PortLookup, type TcpPort } from '../ingress/access/tcp-port.ts'
import { isInRange, type TcpPortSettings } from './tcp-port-settings.ts'

/** How often to retry ports that failed to bind, and to close expired ones. */
const RECONCILE_INTERVAL_MS = 1_000

interface TcpPortsSettings extends TcpPortSettings {
  readonly bindAddr: HostPort
  readonly tls: { readonly clientCas: string }
}

export interface TcpPortsOptions {
  /** Applies the proxy port's limits, and calls `next` if this process serves the socket. */
  readonly admit: (socket: Socket, name: string, next: () => void) => void
  readonly dispatch: (socket: Socket, port: TcpPort, lookUpPort: PortLookup) => void
  /** Called when the ports change, so that access is rechecked for open connections. */
  readonly onChanged: () => void
}

/** One of this node's TCP ports, as listed for operators. */
export interface ListedPort {
  readonly port: TcpPort
  readonly number: number
  readonly isFixed: boolean
  /** Why this node is not listening on the port. */
  readonly failure: string | undefined
}

interface PortListener {
  readonly server: Server
  /** Resolves when the latest attempt to listen has finished. */
  listenAttempt: Promise<void>
  failure: string | undefined
}

const OUTSIDE_RANGE_MESSAGE = "it is outside this node's proxy.tcp_port_range"

/**
 * A node's TCP ports: those in the config file, and those opened at run time from
 * `proxy.tcp_port_range`. Only the primary process listens. It hands each connection to a worker
 * along with the port's name, which is the same in all processes.
 */
export class TcpPorts {
  private readonly options: TcpPortsOptions
  /**
   * The bind host for ports opened at run time. It is the proxy port's host, and cannot change on
   * reload.
   */
  private readonly host: string
  private range = ''
  /**
   * True if the proxy port requires mTLS. A TCP port may bypass that only by explicitly setting
   * `networks` or `public`.
   */
  private requiresClientCerts = false
  /**
   * The ports from the config file. The key includes the endpoint, so reassigning a port to another
   * endpoint closes its open connections.
   */
  private staticPorts = new Map<string, TcpPort & { readonly address: HostPort }>()
  /** The ports opened at run time, by port number. */
  private readonly dynamicPorts = new Map<string, TcpPort>()
  private readonly listeners = new Map<string, PortListener>()
  private readonly sockets = new Set<Socket>()
  /** The reconciliation timer. Defined only while listening. */
  private timer: NodeJS.Timeout | undefined
  private readonly scheduleReconcile = oncePerMicrotask(() => this.reconcile())

  constructor(settings: TcpPortsSettings, options: TcpPortsOptions) {
    this.options = options
    this.host = settings.bindAddr.host
    this.configure(settings)
  }

  get connectionCount(): number {
    return this.sockets.size
  }

  configure({ tcpPorts, tcpPortRange, tls }: TcpPortsSettings): void {
    this.requiresClientCerts = tls.clientCas !== ''
    this.range = tcpPortRange
    this.staticPorts = new Map(
      tcpPorts.map(({ bindAddr: address, endpoint, tenant, networks, public: isPublic }) => [
        `${formatHostPort(address)} ${tenant}/${endpoint}`,
        { address, endpointId: endpoint, tenantId: tenant, networks, isPublic },
      ]),
    )
    this.onChanged()
  }

  /** Opens a port from `proxy.tcp_port_range`, or closes it if `port` is undefined. */
  set(number: number, port: TcpPort | undefined): void {
    if (port === undefined) this.dynamicPorts.delete(String(number))
    else this.dynamicPorts.set(String(number), port)
    this.onChanged()
  }

  /** Lists the ports that have not expired. */
  list(): ListedPort[] {
    const staticEntries = Array.from(this.staticPorts, ([name, port]) => {
      const { server, failure } = this.listeners.get(name) ?? {}
      const number = (server && boundPort(server)) || port.address.port
      return { port, number, isFixed: true, failure }
    })
    const dynamicEntries = [...this.dynamicPorts]
      .filter(([, port]) => !hasExpired(port))
      .map(([name, port]) => {
        const isOutsideRange = !isInRange(this.range, Number(name))
        const failure = isOutsideRange ? OUTSIDE_RANGE_MESSAGE : this.listeners.get(name)?.failure
        return { port, number: Number(name), isFixed: false, failure }
      })
    return [...staticEntries, ...dynamicEntries].toSorted((a, b) => a.number - b.number)
  }

  /** Starts listening. If a port fails to bind, the error is recorded and binding is retried. */
  async listen(): Promise<void> {
    this.timer = setInterval(() => this.reconcile(), RECONCILE_INTERVAL_MS).unref()
    await this.waitUntilBound()
  }

  /** Resolves once every port is listening or has failed to bind. */
  async waitUntilBound(): Promise<void> {
    this.reconcile()
    await Promise.all(
      Array.from(this.listeners.values(), async ({ listenAttempt }) => listenAttempt),
    )
  }

  /** Whether another socket on this machine occupies a number from `proxy.tcp_port_range`. */
  async isInUse(number: number): Promise<boolean> {
    const probe = createServer((socket) => socket.destroy())
    return new Promise((resolve) => {
      probe.once('error', (error) => resolve(errorCode(error) === 'EADDRINUSE'))
      probe.listen({ host: this.host || undefined, port: number }, () =>
        probe.close(() => resolve(false)),
      )
    })
  }

  /** Serves a connection to the named port. Another process may have accepted it. */
  accept(socket: Socket, name: string): void {
    socket.allowHalfOpen = true
    this.options.admit(socket, name, (): void => {
      const port = this.get(name)
      if (port === undefined) return void socket.destroy()
      this.sockets.add(socket)
      socket.once('close', () => this.sockets.delete(socket))
      this.options.dispatch(socket, port, () => this.get(name))
    })
  }

  /** Stops accepting connections. */
  close(): void {
    clearInterval(this.timer)
    this.timer = undefined
    for (const name of this.listeners.keys()) this.unbind(name)
  }

  /** Resets all connections immediately, so that a truncated stream does not look complete. */
  destroy(): void {
    for (const socket of this.sockets) abortSocket(socket)
  }

  private get(name: string): TcpPort | undefined {
    const isRangePort = isInRange(this.range, Number(name))
    const port = (isRangePort ? this.dynamicPorts : this.staticPorts).get(name)
    if (port === undefined || hasExpired(port)) return undefined
    return authorizesClients(port) || !this.requiresClientCerts ? port : undefined
  }

  private onChanged(): void {
    this.options.onChanged()
    this.scheduleReconcile()
  }

  /**
   * Opens and closes listening sockets to match the configured ports. Sockets are closed first,
   * because a new port may reuse an old address.
   */
  private reconcile(): void {
    if (this.timer === undefined) return
    for (const name of this.listeners.keys()) if (!this.get(name)) this.unbind(name)
    for (const [name, { address }] of this.staticPorts) if (this.get(name)) this.bind(name, address)
    for (const name of this.dynamicPorts.keys()) {
      if (this.get(name)) this.bind(name, { host: this.host, port: Number(name) })
    }
  }

  private bind(name: string, address: HostPort): void {
    const existingListener = this.listeners.get(name)
    if (
      existingListener !== undefined &&
      (existingListener.failure === undefined || existingListener.server.listening)
    )
      return
    const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) =>
      this.accept(socket, name),
    )
    const listener: PortListener = {
      server,
      failure: existingListener?.failure,
      listenAttempt: Promise.resolve(),
    }
    const tryListen = async (): Promise<void> => {
      await listen(server, address, 'TCP')
      listener.failure = undefined
      // The port may have been closed during the DNS lookup.
      if (this.listeners.get(name) !== listener) server.close()
    }
    this.listeners.set(name, listener)
    listener.listenAttempt = tryListen().catch((error: unknown) => {
      listener.failure = toError(error).message
    })
  }

  private unbind(name: string): void {
    const server = this.listeners.get(name)?.server
    if (server?.listening === true) server.close()
    this.listeners.delete(name)
  }
}

export function hasExpired({ untilMs }: TcpPort): boolean {
  return untilMs !== undefined && Date.now() >= untilMs
}
