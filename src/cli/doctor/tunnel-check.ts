import { CLIENT_HEADER, NODE_HEADER, PROBE_HEADER } from '#core/protocol/piko-headers.ts'
import { connect } from '#sdk/connect/connect.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { buildListenerUrl } from '#sdk/connect/piko-url.ts'
import { MuxConnection, MuxSharedState } from '#io/mux/mux-connection.ts'
import type { Transport, TransportHandler } from '#io/mux/transport.ts'
import { HEADROOM_BYTES } from '#io/mux/transport.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { describeError } from '#std/errors.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode, HEADER_BYTES, TypeAndFlags, writeHeader } from '#core/yamux/frame.ts'
import { CheckError } from './check.ts'

/** How an agent connects to Piko, and the endpoint that it registers. */
export interface PikoTarget {
  readonly url: string
  readonly endpointId: string
  readonly token: string
  readonly tenantId: string
  readonly tls: ClientTls
  readonly proxyUrl: URL | undefined
  readonly timeoutMs: number
}

/** Enough pings to exceed the typical MTU of 1500 bytes when sent together. */
const PING_COUNT = 250
const PACKET_BYTES = PING_COUNT * HEADER_BYTES

/**
 * Opens a test tunnel and exchanges enough data to fill MTU-sized packets. The Go Piko treats the
 * test tunnel as a real listener. This check declines any request that arrives on the tunnel, so
 * the node retries the request on another upstream.
 */
export async function checkTunnel(target: PikoTarget): Promise<string> {
  const { token, tenantId, tls, proxyUrl, timeoutMs } = target
  const url = buildListenerUrl(target.url, target.endpointId)
  const options = {
    token,
    ...(tenantId !== '' && { tenantId }),
    tls: () => tls,
    proxyUrl,
    connectTimeoutMs: timeoutMs,
  }
  let transport: Transport
  let isFromNode = false as boolean
  const onRejected = (responseHeaders: object): void =>
    void (isFromNode = NODE_HEADER in responseHeaders)
  try {
    const signal = AbortSignal.timeout(timeoutMs)
    transport = await connect(url, options, {
      signal,
      headers: { [CLIENT_HEADER]: 'js', [PROBE_HEADER]: '1' },
      onRejected,
    })
  } catch (error) {
    if (isFromNode && error instanceof PikoError && error.status !== 426) {
      throw new CheckError(`the node rejected the tunnel: ${error.message}`)
    }
    throw new CheckError(
      `the port responds to HTTP, but the WebSocket upgrade failed: ${describeError(error)}`,
      'configure the proxy or load balancer in front of Piko to pass WebSocket upgrades',
    )
  }
  await exchangePackets(new CountingTransport(transport), timeoutMs)
  return `opened a WebSocket and transferred ${PACKET_BYTES} bytes in each direction`
}

async function exchangePackets(transport: CountingTransport, timeoutMs: number): Promise<void> {
  const received = new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => {
      const advice =
        "a network on the path is dropping large packets: lower this machine's MTU, or allow " +
        'ICMP "fragmentation needed"'
      reject(new CheckError('the tunnel opens, but large messages get no response', advice))
    }, timeoutMs)
    transport.whenReceived(PACKET_BYTES, () => {
      clearTimeout(timer)
      resolve()
    })
  })
  const connection = new MuxConnection(
    transport,
    { onStreamAccepted: (stream) => stream.decline(), peerGoAway() {}, closed() {} },
    {
      runtime: new MuxSharedState(),
      config: { ...DEFAULT_SESSION_CONFIG, role: 'client', acceptStreams: true },
    },
  )
  transport.send([buildPingFrames()], PACKET_BYTES)
  try {
    await received
  } finally {
    connection.close(GoAwayCode.normal, new YamuxError('closed'))
  }
}

function buildPingFrames(): Uint8Array {
  const buffer = new Uint8Array(HEADROOM_BYTES + PACKET_BYTES)
  for (let i = 0; i < PING_COUNT; i++) {
    writeHeader(buffer, HEADROOM_BYTES + i * HEADER_BYTES, TypeAndFlags.ping, 0, 0)
  }
  return buffer.subarray(HEADROOM_BYTES)
}

/** A transport wrapper that counts received bytes. */
class CountingTransport implements Transport {
  private readonly innerTransport: Transport
  private remainingBytes = Number.POSITIVE_INFINITY
  private onReceived: () => void = () => {}

  constructor(inner: Transport) {
    this.innerTransport = inner
  }

  get mutatesBuffers(): boolean {
    return this.innerTransport.mutatesBuffers
  }

  get bufferedBytes(): number {
    return this.innerTransport.bufferedBytes
  }

  /** Calls `done` once `byteCount` bytes have been received. */
  whenReceived(byteCount: number, done: () => void): void {
    this.remainingBytes = byteCount
    this.onReceived = done
  }

  start(handler: TransportHandler): void {
    this.innerTransport.start({
      bytes: (chunk) => {
        this.remainingBytes -= chunk.length
        if (this.remainingBytes <= 0) this.onReceived()
        handler.bytes(chunk)
      },
      drained: () => handler.drained(),
      transportClosed: (cause) => handler.transportClosed(cause),
    })
  }

  send(chunks: readonly Uint8Array[], byteLength: number): void {
    this.innerTransport.send(chunks, byteLength)
  }

  close(): void {
    this.innerTransport.close()
  }

  destroy(): void {
    this.innerTransport.destroy()
  }
}
