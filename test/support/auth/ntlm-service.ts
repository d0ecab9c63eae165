import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { once } from 'node:events'
import type { AddressInfo, Socket } from 'node:net'
import { onTestFinished } from 'vitest'

const SIGNATURE = 'NTLMSSP\0'

/** The negotiated flags of all messages: OEM character set, NTLM. */
const FLAGS = 0x00_00_02_02
const CHALLENGE = '0123456789abcdef'

/**
 * A message of the NTLM handshake (MS-NLMP §2.2.1): the client's negotiation (1), the service's
 * challenge (2) or the client's authentication (3). It contains no proof of a password.
 */
export function ntlmMessage(type: 1 | 2 | 3, user = ''): string {
  const message = Buffer.alloc(FIXED_BYTES[type])
  message.write(SIGNATURE, 'latin1')
  message.writeUInt32LE(type, 8)
  message.writeUInt32LE(FLAGS, FLAGS_AT[type])
  if (type === 2) message.write(CHALLENGE, 24, 'hex')
  if (type !== 3) return message.toString('base64')
  message.writeUInt16LE(user.length, USER_AT)
  message.writeUInt16LE(user.length, USER_AT + 2)
  message.writeUInt32LE(message.length, USER_AT + 4)
  return Buffer.concat([message, Buffer.from(user)]).toString('base64')
}

const FIXED_BYTES = { 1: 32, 2: 48, 3: 64 } as const
const FLAGS_AT = { 1: 12, 2: 20, 3: 60 } as const
/** The length, allocated size and offset of the user name in the third message. */
const USER_AT = 36

function readMessage(credentials: string): { type: number; user: string } | undefined {
  const [, token = ''] = /^(?:NTLM|Negotiate) (.+)$/i.exec(credentials) ?? []
  const bytes = Buffer.from(token, 'base64')
  if (bytes.length < 12 || bytes.toString('latin1', 0, 8) !== SIGNATURE) return undefined
  const type = bytes.readUInt32LE(8)
  if (type !== 3 || bytes.length < FIXED_BYTES[3]) return { type, user: '' }
  const start = bytes.readUInt32LE(USER_AT + 4)
  return { type, user: bytes.toString('latin1', start, start + bytes.readUInt16LE(USER_AT)) }
}

/** The login state of one TCP connection. */
type PinState =
  | { readonly step: 'anonymous' | 'challenged' }
  | { readonly step: 'known'; readonly user: string }

/**
 * A service that logs users in like IIS: the three messages must arrive on one connection, and all
 * later requests on this connection are the user's.
 */
export class NtlmService {
  readonly port: number
  /** The open connections. */
  readonly sockets = new Set<Socket>()
  /** The header fields of all requests, in order. */
  readonly fields: string[] = []
  private readonly states = new WeakMap<Socket, PinState>()

  private constructor(server: Server) {
    this.port = (server.address() as AddressInfo).port
    server.on('connection', (socket) => {
      this.sockets.add(socket)
      socket.once('close', () => this.sockets.delete(socket))
    })
    server.on('request', (request, response) => this.answer(request, response))
  }

  static async start(): Promise<NtlmService> {
    const server = createServer()
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(() => {
      server.close()
      server.closeAllConnections()
    })
    return new NtlmService(server)
  }

  /** The connection on which the user has logged in. */
  connectionOf(user: string): Socket | undefined {
    return [...this.sockets].find((socket) => {
      const state = this.states.get(socket)
      return state?.step === 'known' && state.user === user
    })
  }

  private answer(request: IncomingMessage, response: ServerResponse): void {
    this.fields.push(...request.rawHeaders)
    const { socket } = request
    request.resume()
    const state = this.next(this.states.get(socket), request.headers.authorization)
    this.states.set(socket, state)
    if (state.step === 'known') return void response.end(`user=${state.user}`)
    const scheme = /^Negotiate/i.test(request.headers.authorization ?? '') ? 'Negotiate' : 'NTLM'
    const challenge = state.step === 'challenged' ? `${scheme} ${ntlmMessage(2)}` : scheme
    response.writeHead(401, { 'WWW-Authenticate': challenge }).end()
  }

  private next(state: PinState | undefined, credentials: string | undefined): PinState {
    const message = credentials === undefined ? undefined : readMessage(credentials)
    if (message?.type === 1) return { step: 'challenged' }
    if (message?.type === 3 && state?.step === 'challenged') {
      return { step: 'known', user: message.user }
    }
    return state?.step === 'known' ? state : { step: 'anonymous' }
  }
}
