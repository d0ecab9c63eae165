import { createHash, randomBytes } from 'node:crypto'

/** Random sequences of operations on a pair of connected sockets, and what each side observes. */

const OPERATIONS = 'write write write write read read pause end end destroy reset'.split(' ')
const STEPS_MAX = 10
/** Steps of this size fit in the buffers of a peer that does not read. */
const SMALL_BYTES_MAX = 8_000
/** Exceeds the flow-control windows, so it is written only to a peer that reads. */
const LARGE_BYTES = 600_000
const PAYLOAD = randomBytes(STEPS_MAX * LARGE_BYTES)
const STALL_TIMEOUT_MS = 20_000

/** Returns a script for the client (side 0) and the server (side 1). */
export function generateScript() {
  const pick = (count) => Math.floor(Math.random() * count)
  const steps = Array.from({ length: 1 + pick(STEPS_MAX) }, () => ({
    side: pick(2),
    operation: OPERATIONS[pick(OPERATIONS.length)],
    size: pick(8) === 0 ? LARGE_BYTES : 1 + pick(SMALL_BYTES_MAX),
  }))
  return { allowHalfOpen: [pick(2) === 0, pick(2) === 0], steps }
}

/** One end of a connection, and everything that it has observed. */
class Side {
  events = []
  sentBytes = 0
  readBytes = 0
  /** Set by `destroy` and `reset`: the state of both sides at that moment. */
  departure
  /** The number of writes after the peer's departure. */
  lostWriteCount = 0
  readonly #hash = createHash('sha1')

  constructor(socket, transport) {
    this.socket = socket
    this.transport = transport
    for (const name of ['end', 'finish', 'close']) socket.on(name, () => this.events.push(name))
    socket.on('error', ({ code }) => this.events.push(transport.isReset(code) ? 'reset' : code))
  }

  get isIntact() {
    const expected = createHash('sha1').update(PAYLOAD.subarray(0, this.readBytes))
    return this.#hash.copy().digest('hex') === expected.digest('hex')
  }

  get hasReceivedFin() {
    return this.socket._readableState.ended
  }

  write(peer, size) {
    const { socket, sentBytes } = this
    if (!socket.writable) return
    const isRead = peer.socket.readableFlowing === true && peer.departure === undefined
    this.sentBytes += isRead ? size : Math.min(size, SMALL_BYTES_MAX)
    if (peer.departure !== undefined) this.lostWriteCount += 1
    socket.write(PAYLOAD.subarray(sentBytes, this.sentBytes))
  }

  read() {
    if (this.socket.listenerCount('data') === 0) {
      this.socket.on('data', (chunk) => {
        this.readBytes += chunk.length
        this.#hash.update(chunk)
      })
    }
    this.socket.resume()
  }

  pause() {
    this.socket.pause()
  }

  end() {
    if (this.socket.writable) this.socket.end()
  }

  destroy(peer) {
    if (this.#depart(peer)) this.transport.destroy(this.socket)
  }

  reset(peer) {
    if (this.#depart(peer)) this.transport.reset(this.socket)
  }

  /** Only one side departs, so that the other one shows the effect. */
  #depart(peer) {
    if (this.socket.destroyed || peer.departure !== undefined) return false
    this.departure = {
      hasEnded: this.socket.writableFinished,
      hasPeerEnded: peer.socket.writableFinished,
      hasPeerReader: peer.socket.readableFlowing !== null,
    }
    return true
  }

  /** Whether this side has seen all effects of the steps so far. */
  isSettled(peer) {
    const { socket } = this
    if (socket.destroyed) return this.events.includes('close')
    const arrivedBytes = this.readBytes + socket.readableLength
    if (arrivedBytes < peer.sentBytes) return false
    if (peer.socket.writableFinished && !this.hasReceivedFin) return false
    if (socket.readableFlowing === true && socket.readableLength > 0) return false
    if (this.hasReceivedFin && socket.readableLength === 0 && !socket.readableEnded) return false
    if (socket.readableEnded && !socket.allowHalfOpen && !socket.writableEnded) return false
    if (peer.departure !== undefined)
      return socket.writableLength === 0 && this.transport.hasNoticedDeparture(socket)
    return socket.writableLength === 0 && socket.writableEnded === socket.writableFinished
  }
}

/**
 * Runs a script, then lets both sides read and end, and waits until both have closed. Each step
 * waits for the effects of the previous one, so that the result does not depend on timing.
 */
export async function runScript({ allowHalfOpen, steps }, transport) {
  const sides = (await transport.connect(allowHalfOpen)).map((s) => new Side(s, transport))
  const closingSteps = ['read', 'end'].flatMap((operation) =>
    [0, 1].map((side) => ({ side, operation })),
  )
  for (const { side, operation, size } of [...steps, ...closingSteps]) {
    sides[side][operation](sides[1 - side], size)
    await waitUntil(`${operation} by side ${side}`, () =>
      sides.every((each, i) => each.isSettled(sides[1 - i])),
    )
  }
  await waitUntil('closing', () => sides.every(({ events }) => events.includes('close')))
  return sides
}

async function waitUntil(step, isDone) {
  const deadlineMs = performance.now() + STALL_TIMEOUT_MS
  do {
    if (performance.now() > deadlineMs) throw new Error(`${step} never took effect`)
    await new Promise(setImmediate)
  } while (!isDone())
}
