import { onTestFinished } from 'vitest'
import { connect } from '#sdk/connect/connect.ts'
import { MuxConnection, MuxSharedState } from '#io/mux/mux-connection.ts'
import type { HostPort } from '#std/host-port.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream } from '#core/yamux/session.ts'
import { ENDPOINT } from './piko.ts'

const ANSWER = Buffer.from('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')
const STREAM_BEGINS = Buffer.from('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n.\r\n')

/**
 * An upstream that behaves like the Go Piko's agent: it announces no features, ignores GoAway
 * 0, and dials again as soon as its tunnel has ended. The response to `/stream` never ends.
 */
export class GoListener {
  private readonly url: URL
  private readonly runtime = new MuxSharedState()
  private readonly closing = new AbortController()
  private readonly serve: (stream: Stream) => void
  private conn: MuxConnection | undefined

  private constructor({ port }: HostPort, serve: (stream: Stream) => void) {
    this.serve = serve
    this.url = new URL(`http://127.0.0.1:${port}/piko/v1/upstream/${ENDPOINT}`)
  }

  /** Connects a listener, which is closed after the test. `serve` gets each stream. */
  static async start(
    upstream: HostPort,
    serve: (stream: Stream) => void = answer,
  ): Promise<GoListener> {
    const listener = new GoListener(upstream, serve)
    onTestFinished(() => listener.close())
    await listener.dial()
    return listener
  }

  close(): void {
    this.closing.abort()
    this.conn?.close(GoAwayCode.normal, new YamuxError('closed'))
  }

  private async dial(): Promise<void> {
    const { signal } = this.closing
    const transport = await connect(this.url, { connectTimeoutMs: 5_000 }, { signal, headers: {} })
    this.conn = new MuxConnection(
      transport,
      {
        onStreamAccepted: this.serve,
        peerGoAway() {},
        closed: () => this.redial(),
      },
      {
        runtime: this.runtime,
        config: { ...DEFAULT_SESSION_CONFIG, role: 'client', acceptStreams: true },
      },
    )
  }

  private redial(): void {
    if (this.closing.signal.aborted) return
    this.dial().catch(() => this.redial())
  }
}

function answer(stream: Stream): void {
  let head = ''
  stream.attach({
    data: (bytes) => {
      stream.consumed(bytes.length)
      if (head.includes('\r\n\r\n')) return
      head += Buffer.from(bytes).toString('latin1')
      if (!head.includes('\r\n\r\n')) return
      const isStream = head.startsWith('GET /stream ')
      stream.write(isStream ? STREAM_BEGINS : ANSWER)
      if (!isStream) stream.end()
    },
    end() {},
    drain() {},
    reset() {},
  })
}
