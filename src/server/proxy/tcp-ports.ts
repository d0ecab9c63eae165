import { createServer, type Server, type Socket } from 'node:net'
import { oncePerMicrotask } from '../../net/loop/once-per-microtask.ts'
import { abortSocket } from '../../net/socket/abort-socket.ts'
import { boundPort, listen } from '../../net/socket/listen.ts'
import { toError } from '../../std/errors.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import { namesClients, type PortLookup, type TcpPort } from '../access/tcp-port.ts'
import { isInRange, type TcpPortSettings } from './tcp-port-settings.ts'

/** How often a port that could not be bound is tried again, and one that has ended is closed. */
const CHECK_MS = 1_000

interface Settings extends TcpPortSettings {
  readonly bindAddr: HostPort
  readonly tls: { readonly clientCas: string }
}

export interface TcpPortsOptions {
  /** Applies the limits of the proxy port, and calls `next` if this process serves the socket. */
  readonly admit: (socket: Socket, name: string, next: () => void) => void
  readonly carry: (socket: Socket, port: TcpPort, current: PortLookup) => void
  /** Open connections have to be judged again. */
  readonly changed: () => void
}

/** A port of this node, as operators see it. */
export interface ListedPort {
  readonly port: TcpPort
  readonly number: number
  readonly isFixed: boolean
  /** Why this node does not listen on it. */
  readonly failure: string | undefined
}

interface Listener {
  readonly server: Server
  /** Resolves when the last attempt to listen is over. */
  tried: Promise<void>
  failure: string | undefined
}

const OUTSIDE = 'it is outside of proxy.tcp_port_range of this node'

/**
 * The TCP ports of a node: those of the file, and those that operators have opened in the range.
 * Every process knows them under the same names. Only the primary process listens, and it hands a
 * connection to a worker together with the name of its port.
 */
export class TcpPorts {
  private readonly options: TcpPortsOptions
  /** The range is at the host where the proxy port listens, which no reload changes. */
  private readonly host: string
  private range = ''
  /** The proxy port asks for client certificates, which a port must not get around unasked. */
  private needsCertificates = false
  /** By address and endpoint: a connection never follows its port to another endpoint. */
  private fixed = new Map<string, TcpPort & { readonly address: HostPort }>()
  /** By number. */
  private readonly opened = new Map<string, TcpPort>()
  private readonly listeners = new Map<string, Listener>()
  private readonly sockets = new Set<Socket>()
  /** Set while the ports listen. */
  private timer: NodeJS.Timeout | undefined
  private readonly followSoon = oncePerMicrotask(() => this.follow())

  constructor(settings: Settings, options: TcpPortsOptions) {
    this.options = options
    this.host = settings.bindAddr.host
    this.configure(settings)
  }

  get connectionCount(): number {
    return this.sockets.size
  }

  configure({ tcpPorts, tcpPortRange, tls }: Settings): void {
    this.needsCertificates = tls.clientCas !== ''
    this.range = tcpPortRange
    this.fixed = new Map(
      tcpPorts.map(({ bindAddr: address, endpoint, tenant, networks, public: isPublic }) => [
        `${formatHostPort(address)} ${tenant}/${endpoint}`,
        { address, endpointId: endpoint, tenantId: tenant, networks, isPublic },
      ]),
    )
    this.changed()
  }

  /** Opens a port of the range; undefined closes it. */
  set(number: number, port: TcpPort | undefined): void {
    if (port === undefined) this.opened.delete(String(number))
    else this.opened.set(String(number), port)
    this.changed()
  }

  /** The ports that have not ended. */
  list(): ListedPort[] {
    const fixed = Array.from(this.fixed, ([name, port]) => {
      const { server, failure } = this.listeners.get(name) ?? {}
      const number = (server && boundPort(server)) || port.address.port
      return { port, number, isFixed: true, failure }
    })
    const opened = [...this.opened]
      .filter(([, port]) => !hasEnded(port))
      .map(([name, port]) => {
        const isOutside = !isInRange(this.range, Number(name))
        const failure = isOutside ? OUTSIDE : this.listeners.get(name)?.failure
        return { port, number: Number(name), isFixed: false, failure }
      })
    return [...fixed, ...opened].toSorted((a, b) => a.number - b.number)
  }

  /** Listens from now on. A port that cannot be bound has a `failure`, and is tried again. */
  async listen(): Promise<void> {
    this.timer = setInterval(() => this.follow(), CHECK_MS).unref()
    await this.settled()
  }

  /** Resolves when each port listens, or has a `failure`. */
  async settled(): Promise<void> {
    this.follow()
    await Promise.all(Array.from(this.listeners.values(), async ({ tried }) => tried))
  }

  /** Takes a connection of the port with this name, which another process may have accepted. */
  accept(socket: Socket, name: string): void {
    socket.allowHalfOpen = true
    this.options.admit(socket, name, (): void => {
      const port = this.get(name)
      if (port === undefined) return void socket.destroy()
      this.sockets.add(socket)
      socket.once('close', () => this.sockets.delete(socket))
      this.options.carry(socket, port, () => this.get(name))
    })
  }

  /** Accepts no more connections. */
  close(): void {
    clearInterval(this.timer)
    this.timer = undefined
    for (const name of this.listeners.keys()) this.unbind(name)
  }

  /** Resets all connections at once: what is cut must not look complete. */
  destroy(): void {
    for (const socket of this.sockets) abortSocket(socket)
  }

  private get(name: string): TcpPort | undefined {
    const isOfRange = isInRange(this.range, Number(name))
    const port = (isOfRange ? this.opened : this.fixed).get(name)
    if (port === undefined || hasEnded(port)) return undefined
    return namesClients(port) || !this.needsCertificates ? port : undefined
  }

  private changed(): void {
    this.options.changed()
    this.followSoon()
  }

  /** Makes the listeners match the ports. Closing comes first: a port may take an old address. */
  private follow(): void {
    if (this.timer === undefined) return
    for (const name of this.listeners.keys()) if (!this.get(name)) this.unbind(name)
    for (const [name, { address }] of this.fixed) if (this.get(name)) this.bind(name, address)
    for (const name of this.opened.keys()) {
      if (this.get(name)) this.bind(name, { host: this.host, port: Number(name) })
    }
  }

  private bind(name: string, address: HostPort): void {
    const known = this.listeners.get(name)
    if (known !== undefined && (known.failure === undefined || known.server.listening)) return
    const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) =>
      this.accept(socket, name),
    )
    const listener: Listener = { server, failure: known?.failure, tried: Promise.resolve() }
    const attempt = async (): Promise<void> => {
      await listen(server, address, 'TCP')
      listener.failure = undefined
      // Looking up the host takes time, in which the port may have ended.
      if (this.listeners.get(name) !== listener) server.close()
    }
    this.listeners.set(name, listener)
    listener.tried = attempt().catch((error: unknown) => {
      listener.failure = toError(error).message
    })
  }

  private unbind(name: string): void {
    const server = this.listeners.get(name)?.server
    if (server?.listening === true) server.close()
    this.listeners.delete(name)
  }
}

export function hasEnded({ untilMs }: TcpPort): boolean {
  return untilMs !== undefined && Date.now() >= untilMs
}
