import { Socket } from 'node:net'
import type { AccessLog } from '#io/log/access-log.ts'
import { decodeLatin1 } from '#io/net/http/latin1.ts'
import {
  type NetworkHeader,
  type ServiceDefinition,
  decodeNetworkHeader,
} from '#core/protocol/network-header.ts'
import type { TargetHeader } from '#core/protocol/target-header.ts'
import { HandshakeQueue } from '#io/net/pool/handshake-queue.ts'
import { type ServiceDialer, SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { ForbiddenDialError } from '#io/net/socket/tcp-connection.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { ConnectionListener, type ConnectionListenerOptions } from '../connection-listener.ts'
import { INVALID_SERVICE_HOST_HINT } from '../service/header-rejection-detector.ts'
import { createLowMemoryWarning } from '../service/memory-admission.ts'
import { NetworkDialer, type NetworkResolvers } from './network-dialer.ts'
import { NetworkGate, type AdmittedConnection, type AllowlistSettings } from './network-gate.ts'
import type { NetworkService } from './network-service.ts'
import { NetworkServices } from './network-services.ts'

export interface NetworkListenerOptions extends ConnectionListenerOptions {
  /** The access log for requests to network services. */
  readonly requestLog: AccessLog
}

/** Registers one endpoint and forwards its connections and requests to allowlisted targets. */
export class NetworkListener extends ConnectionListener {
  /** Always undefined: a network has many independent targets, so it has no single health state. */
  readonly service = undefined
  private readonly resolvers: NetworkResolvers
  private readonly dialer = new SocketDialer()
  private readonly gate: NetworkGate
  private readonly services: NetworkServices
  /** The client stream of each socket. Pooled connections and health checks have none. */
  private readonly streams = new WeakMap<Socket, Stream>()

  constructor(
    options: NetworkListenerOptions,
    allowlistSettings: AllowlistSettings,
    resolvers: NetworkResolvers,
  ) {
    super(options)
    this.resolvers = resolvers
    this.gate = new NetworkGate(allowlistSettings, {
      onRevoked: (connection, socket) => this.onRevoked(connection, socket),
      onExpired: (entry) => this.warn('allowlist entry expired', { entry }),
      onChanged: () => this.services.onAllowlistChange(),
    })
    const { timeoutMs, tunnel } = options
    const sharedOptions = {
      timeoutMs,
      flusher: tunnel.runtime.flusher,
      healthCheckQueue: new HandshakeQueue(),
    }
    this.services = new NetworkServices({
      gate: this.gate,
      accessLog: options.requestLog,
      getServiceOptions: (definition) => ({
        ...sharedOptions,
        dialer: this.createServiceDialer(definition),
      }),
      onFailure: (service, failure, stream) =>
        this.logFailure(failure, service.target, toLogFields(service, stream)),
      onInvalidHost: (service, stream) =>
        this.warn(INVALID_SERVICE_HOST_HINT, toLogFields(service, stream)),
      onLowMemory: createLowMemoryWarning(options.logger, tunnel.endpointId),
      onClosed: () => this.notifyIfIdle(),
    })
  }

  override get exchangeCount(): number {
    return super.exchangeCount + this.services.exchangeCount
  }

  /** Whether the allowlist permits this IP address and port. */
  permits(address: HostPort): boolean {
    return this.gate.allowlist.matches(address)
  }

  /** Applies a new allowlist immediately, including to open connections. */
  setAllowlist(allowlistSettings: AllowlistSettings): void {
    this.gate.replace(allowlistSettings)
  }

  override prepareShutdown(): void {
    this.services.prepareShutdown()
    super.prepareShutdown()
  }

  override close(): void {
    this.tunnels.abortConnections()
    this.gate.close()
    this.services.close()
    super.close()
  }

  accepted(stream: Stream, supportsHalfClose: boolean): void {
    awaitHeader(stream, (header) => this.dispatchStream(stream, header, supportsHalfClose))
  }

  /**
   * Closes pooled connections when the tunnel disconnects. While disconnected, the agent cannot be
   * notified that a service was removed (for example, because its tenant was deleted).
   */
  override onDisconnected(): void {
    this.services.releaseAll()
  }

  private onRevoked(connection: AdmittedConnection, socket: Socket): void {
    const stream = this.streams.get(socket)
    const deniedBy = this.gate.allowlist.findDenyingLimit(connection.target, [connection.address])
    this.warn(
      'connection ended: its target is no longer allowed',
      withLimit(toLogFields(connection, stream), deniedBy),
    )
    if (stream instanceof ResumableStream) stream.abort('target-denied')
  }

  private dispatchStream(
    stream: Stream,
    header: NetworkHeader,
    supportsHalfClose: boolean,
  ): StreamHandler | undefined {
    const { services } = this
    this.gate.checkExpiry()
    if (header.kind === 'target') return this.connect(stream, header, supportsHalfClose)
    if (header.kind === 'question') return services.handleQuery(stream)
    if (header.kind === 'release') {
      services.release(header.key)
      stream.reset()
      return undefined
    }
    const service = services.find(header.key, header.definition)
    if (service === undefined) {
      stream.decline('the network service is unknown to the agent')
      return undefined
    }
    if (header.kind === 'request')
      return services.forwardRequest(stream, service, supportsHalfClose)
    return this.connect(stream, service, supportsHalfClose, service)
  }

  private connect(
    stream: Stream,
    request: TargetHeader,
    supportsHalfClose: boolean,
    service?: NetworkService,
  ): StreamHandler | undefined {
    const logFields = toLogFields(request, stream)
    return this.proxyStream(stream, {
      service: request.target,
      dialer: this.createDialer(request.caller),
      supportsHalfClose,
      logFields,
      connected: (socket) => {
        this.streams.set(socket, stream)
        // Only plain-text services are marked healthy here: a TCP connect does not verify a TLS
        // certificate.
        if (service?.isTls === false) service.recordResult('')
        this.logAccess('connection opened', { ...logFields, address: socket.remoteAddress })
      },
      forbidden: ({ deniedBy }) => {
        service?.resetState()
        this.warn('target not allowed', withLimit(logFields, deniedBy))
      },
      onUnreachable: (reason) => service?.recordResult(reason),
    })
  }

  private createDialer(caller: string): NetworkDialer {
    return new NetworkDialer(this.dialer, { gate: this.gate, resolvers: this.resolvers, caller })
  }

  /**
   * Creates the dialer for a network service. Its connections appear in the listener's access log
   * and metrics.
   */
  private createServiceDialer({ id, target }: ServiceDefinition): ServiceDialer {
    const logFields = { target, caller: `service ${id}` }
    const dialer = this.createDialer(logFields.caller)
    return {
      dial: (address, options, done) =>
        dialer.dial(address, options, (result) => {
          if (result instanceof Socket) this.trackSocket(result, logFields)
          else if (result instanceof ForbiddenDialError)
            this.warn('target not allowed', withLimit(logFields, result.deniedBy))
          done(result)
        }),
    }
  }

  private trackSocket(socket: Socket, logFields: ReturnType<typeof toLogFields>): void {
    const startedMs = performance.now()
    const byteCounts = {
      get fromClientBytes(): number {
        return socket.bytesWritten
      },
      get toClientBytes(): number {
        return socket.bytesRead
      },
    }
    this.options.counters.recordOpened(byteCounts)
    this.logAccess('connection opened', { ...logFields, address: socket.remoteAddress })
    socket.once('close', () => this.recordClosed(byteCounts, startedMs, logFields))
  }
}

/**
 * Reads the header at the start of each stream of a network listener. `onHeader` must either end
 * the stream, or attach a handler and return it. The handler receives any bytes that followed the
 * header.
 */
function awaitHeader(
  stream: Stream,
  onHeader: (header: NetworkHeader) => StreamHandler | undefined,
): void {
  let bufferedBytes: Uint8Array | undefined
  const resetStream = (): void => stream.reset('the stream header has no valid target')
  stream.attach({
    data: (bytes) => {
      bufferedBytes = bufferedBytes === undefined ? bytes : Buffer.concat([bufferedBytes, bytes])
      const result = decodeNetworkHeader(bufferedBytes, decodeLatin1)
      if (result.kind === 'violation') resetStream()
      if (result.kind !== 'header') return
      const { header, byteLength } = result
      stream.consumed(byteLength)
      const handler = onHeader(header)
      if (bufferedBytes.length > byteLength) handler?.data(bufferedBytes.subarray(byteLength))
    },
    end: resetStream,
    drain: () => {},
    reset: () => {},
  })
}

function withLimit(logFields: object, deniedBy: string | undefined): Record<string, unknown> {
  return { ...logFields, ...(deniedBy !== undefined && { 'denied-by': deniedBy }) }
}

function toLogFields(
  { target, caller }: TargetHeader,
  stream: Stream | undefined,
): Record<string, unknown> {
  return { target: formatHostPort(target), caller, 'verified-caller': stream?.verifiedCaller }
}
