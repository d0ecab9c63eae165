import type { Socket } from 'node:net'
import type { Dial } from './dialer.ts'
import type { LoadClient, OnOutcome } from './load.ts'

export interface Http1Options {
  readonly path: string
  readonly endpointId: string
  /** Whether connections are pooled. Otherwise each request dials. */
  readonly keepsAlive?: boolean
}

interface Connection {
  readonly tcpSocket: Socket
  socket?: Socket
  onOutcome: OnOutcome | undefined
}

/** An HTTP/1.1 client that costs far less than `node:http`. To give up, it closes a connection. */
export class Http1Client implements LoadClient {
  private readonly dial: Dial
  private readonly head: string
  private readonly keepsAlive: boolean
  private readonly connections = new Set<Connection>()
  private readonly idleConnections: Connection[] = []

  constructor(dial: Dial, { path, endpointId, keepsAlive = false }: Http1Options) {
    this.dial = dial
    this.keepsAlive = keepsAlive
    this.head = `GET ${path} HTTP/1.1\r\nHost: localhost\r\nx-piko-endpoint: ${endpointId}\r\n\r\n`
  }

  send(onOutcome: OnOutcome): () => void {
    let idle = this.idleConnections.pop()
    while (idle?.tcpSocket.destroyed === true) idle = this.idleConnections.pop()
    const connection = idle ?? this.open()
    connection.onOutcome = onOutcome
    connection.socket?.write(this.head)
    return () => destroy(connection)
  }

  close(): void {
    for (const connection of this.connections) destroy(connection)
  }

  private open(): Connection {
    let text = ''
    const tcpSocket = this.dial('http/1.1', (socket) => {
      connection.socket = socket
      socket.write(this.head)
      socket.on('data', (bytes: Buffer) => {
        text += bytes.toString('latin1')
        if (!isComplete(text)) return
        connection.onOutcome?.(text.startsWith('HTTP/1.1 200'))
        if (!this.keepsAlive || /^connection: close/im.test(text)) destroy(connection)
        else this.idleConnections.push(connection)
        text = ''
      })
    })
    const connection: Connection = { tcpSocket, onOutcome: undefined }
    this.connections.add(connection)
    tcpSocket.once('close', () => {
      this.connections.delete(connection)
      connection.onOutcome?.(false)
    })
    return connection
  }
}

function destroy({ socket, tcpSocket }: Connection): void {
  socket?.destroy()
  tcpSocket.destroy()
}

function isComplete(response: string): boolean {
  const headEnd = response.indexOf('\r\n\r\n')
  const bodyBytes = Number(/^content-length: (\d+)/im.exec(response)?.[1] ?? 0)
  return headEnd >= 0 && response.length >= headEnd + 4 + bodyBytes
}
