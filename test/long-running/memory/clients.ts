import { once } from 'node:events'
import { connect as connectHttp2, constants } from 'node:http2'
import { Agent, request as sendRequest } from 'node:https'
import { connect as connectTcp } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { WebSocket } from 'ws'
import { detectResets } from '#io/net/socket/detect-resets.ts'

const ADDRESS_COUNT = 200
const STREAMS_PER_SESSION = { download: 10, upload: 250 }
/** Each is too small to count as a transfer, but they make Linux grow the node's receive buffer. */
const EARLIER_BODIES = Array(5).fill(Buffer.alloc(60_000))

const RETRY_DELAY_MS = 50

const toOutcome = (status) => (status === 503 ? 'refused' : `status ${status}`)

function dial(bed, index, options = {}) {
  const localAddress = `127.0.1.${1 + (index % ADDRESS_COUNT)}`
  const { secureContext, proxyPort: port } = bed
  const socket = connectTls({ host: '127.0.0.1', port, localAddress, secureContext, ...options })
  // Node can report a reset as a clean end.
  detectResets(socket)
  return bed.track(socket)
}

function open(bed, index, { headers, ...options }) {
  return sendRequest({
    ...options,
    headers: { 'x-piko-endpoint': 'app', ...headers },
    createConnection: () => dial(bed, index),
  }).on('error', () => {})
}

async function download(bed, index, options = {}) {
  const [response] = await once(open(bed, index, { path: '/file', ...options }).end(), 'response')
  if (response.statusCode === 200) return bed.transfers.receive(response)
  return toOutcome(response.resume().statusCode)
}

async function upload(bed, index, agent) {
  const headers = { 'content-length': bed.transfers.byteCount }
  const request = open(bed, index, { method: 'PUT', path: '/file', headers, agent })
  bed.transfers.send(request)
  const [response] = await once(request, 'response')
  if (response.statusCode === 200) return text(response).finally(() => request.destroy())
  request.destroy()
  return toOutcome(response.on('error', () => {}).statusCode)
}

function openStream(bed, group, headers) {
  const createConnection = () => dial(bed, group, { ALPNProtocols: ['h2'] })
  bed.sessions[group] ??= connectHttp2('https://app.test', {
    createConnection,
    maxSessionMemory: 100,
  }).on('error', () => {})
  return bed.sessions[group].request({ ':path': '/file', ...headers }).on('error', () => {})
}

/**
 * Resolves with whether an endpoint answers a small request on a new connection. The time limit
 * starts after the TLS handshake, whose wait behind a burst depends on the machine's speed.
 */
export async function isAnswered(bed, endpoint) {
  const headers = { 'x-piko-endpoint': endpoint }
  const request = open(bed, 0, { headers, signal: AbortSignal.timeout(60_000) }).end()
  request.once('socket', (socket) =>
    socket.once('secureConnect', () => socket.setTimeout(10_000, () => socket.destroy())),
  )
  const [response] = await once(request, 'response').catch(() => [])
  return response?.on('error', () => {}).resume().statusCode === 200
}

/** Each client resolves with its outcome, or rejects if its connection failed. */
export const CLIENTS = {
  download: async (bed, index) => download(bed, index),
  post: async (bed, index) => download(bed, index, { method: 'POST' }),
  postToHttp2: async (bed, index) =>
    download(bed, index, { method: 'POST', headers: { 'x-piko-endpoint': 'h2c' } }),
  chunked: async (bed, index) => download(bed, index, { path: '/chunked' }),

  async http2(bed, index) {
    const stream = openStream(bed, Math.floor(index / STREAMS_PER_SESSION.download))
    const [{ ':status': status }] = await once(stream, 'response')
    return status === 200 ? bed.transfers.receive(stream) : toOutcome(status)
  },

  upload: async (bed, index) => upload(bed, index),

  async http2Upload(bed, index) {
    const headers = { ':method': 'PUT', 'content-length': bed.transfers.byteCount }
    const stream = openStream(bed, Math.floor(index / STREAMS_PER_SESSION.upload), headers)
    bed.transfers.send(stream)
    const [{ ':status': status }] = await once(stream, 'response')
    const outcome = status === 200 ? await text(stream) : toOutcome(status)
    stream.destroy()
    return outcome
  },

  /** One address keeps all these uploads open, and retries each that is refused or reset. */
  async retriedUpload(bed, index) {
    const group = Math.floor(index / STREAMS_PER_SESSION.upload) * ADDRESS_COUNT
    for (;;) {
      const stream = openStream(bed, group, { ':method': 'PUT' })
      bed.transfers.send(stream)
      const outcome = await once(stream, 'response').then(
        async ([{ ':status': status }]) => (status === 200 ? text(stream) : toOutcome(status)),
        () => 'closed',
      )
      stream.close(constants.NGHTTP2_CANCEL)
      if (bed.transfers.isHurried) return outcome
      await bed.ticker.after(RETRY_DELAY_MS)
    }
  },

  /** Uploads on a connection that has carried other requests, as a load balancer does. */
  async reusedUpload(bed, index) {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    agent.createConnection = () => dial(bed, index)
    for (const body of EARLIER_BODIES) {
      const request = open(bed, index, { method: 'POST', agent }).end(body)
      const [response] = await once(request, 'response')
      await text(response)
      if (response.statusCode !== 200) return toOutcome(response.statusCode)
    }
    return upload(bed, index, agent)
  },

  quietWebSocket: async (bed, index) => CLIENTS.webSocket(bed, index, '/quiet'),

  async webSocket(bed, index, path = '/') {
    const headers = { connection: 'Upgrade', upgrade: 'websocket' }
    const request = open(bed, index, { path, headers })
    return new Promise((resolve, reject) => {
      request.on('response', (response) => resolve(toOutcome(response.resume().statusCode)))
      request.on('upgrade', (_, socket, head) => {
        socket.unshift(head)
        resolve(path === '/quiet' ? socket.resume() && 'opened' : bed.transfers.receive(socket))
      })
      request.on('error', reject).end()
    })
  },

  async tcp(bed) {
    const socket = bed.track(connectTcp(bed.forwardPort, '127.0.0.1'))
    detectResets(socket)
    return bed.transfers.receive(socket)
  },

  /** Sends one request, and keeps the connection open. */
  async idle(bed, index) {
    const socket = dial(bed, index)
    socket.write('GET / HTTP/1.1\r\nHost: other.test\r\n\r\n')
    const [head] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
    return String(head).startsWith('HTTP/1.1 200') ? 'opened' : 'refused'
  },

  /** Opens a tunnel that only answers yamux pings. */
  async tunnel(bed, index) {
    const socket = new WebSocket(`wss://127.0.0.1/piko/v1/upstream/device-${index}`, {
      createConnection: () => dial(bed, index, { port: bed.upstreamPort }),
    })
    socket.on('message', (frame) => frame[1] === 2 && socket.send(frame.fill(2, 3, 4)))
    return new Promise((resolve, reject) => {
      socket.on('unexpected-response', (_, response) =>
        resolve(toOutcome(response.resume().statusCode)),
      )
      socket.on('open', () => resolve('opened')).on('error', reject)
    })
  },
}
