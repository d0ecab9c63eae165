import { onTestFinished } from 'vitest'
import { ListenerTunnel } from '#sdk/tunnels/listener-tunnel.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import type { HostPort } from '#std/host-port.ts'
import type { Stream } from '#core/yamux/session.ts'

const ANSWER = Buffer.from('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')

/** Many tunnels without a service: each responds to every request with `ok`. */
export class ManyTunnels {
  /** When a tunnel was last opened, or moved to another node. */
  lastOpenedMs = 0
  private readonly tunnels: ListenerTunnel[] = []

  /** Opens `count` tunnels for the endpoints `e0`, `e1`, …; resolves when all are connected. */
  static async open(
    { port }: HostPort,
    count: number,
    endpoints: number,
    prefix = 'e',
  ): Promise<ManyTunnels> {
    const many = new ManyTunnels()
    const runtime = new MuxSharedState()
    const dial = async (index: number): Promise<void> =>
      new Promise((resolve, reject) => {
        const options = {
          url: `http://127.0.0.1:${port}`,
          endpointId: `${prefix}${index % endpoints}`,
          connectTimeoutMs: 10_000,
          runtime,
        }
        const onConnected = (): void => {
          many.lastOpenedMs = performance.now()
          resolve()
        }
        const owner = { accepted: answer, onConnected, onDisconnected() {}, onRejected: reject }
        const tunnel = new ListenerTunnel(options, owner)
        many.tunnels.push(tunnel)
        tunnel.start()
      })
    onTestFinished(() => {
      for (const tunnel of many.tunnels) tunnel.destroy()
    })
    // In batches, so that the node's limits on new connections are not exceeded.
    for (let begun = 0; begun < count; begun += 50) {
      const batch = Array.from({ length: Math.min(50, count - begun) }, (_, i) => begun + i)
      await Promise.all(batch.map(dial))
    }
    return many
  }
}

function answer(stream: Stream): void {
  stream.attach({
    data: (bytes) => {
      stream.consumed(bytes.length)
      stream.write(ANSWER)
      stream.end()
    },
    end() {},
    drain() {},
    reset() {},
  })
}
