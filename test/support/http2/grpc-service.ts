import {
  Metadata,
  Server,
  type ServerCredentials,
  type ServerDuplexStream,
  type ServerOptions,
  type ServerReadableStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
  type ServiceDefinition,
  status,
} from '@grpc/grpc-js'
import type { Duplex } from 'node:stream'
import { onTestFinished } from 'vitest'
import { serverPings } from './grpc-pings.ts'

type Bytes = Buffer

interface AnyCall {
  getPeer(): string
  on(event: 'cancelled', heard: () => void): unknown
}

const bytesOf = (message: Bytes): Bytes => message

function method(name: string, requestStream: boolean, responseStream: boolean) {
  return {
    path: `/test.Echo/${name}`,
    requestStream,
    responseStream,
    requestSerialize: bytesOf,
    requestDeserialize: bytesOf,
    responseSerialize: bytesOf,
    responseDeserialize: bytesOf,
  }
}

/** One method of each kind. Messages are bytes. */
export const ECHO = {
  /** Sends the message back. */
  Unary: method('Unary', false, false),
  /** Sends what the test gives to `sayNext`. */
  Listen: method('Listen', false, true),
  /** Responds with all messages joined. */
  Join: method('Join', true, false),
  /** Sends each message back as it comes. */
  Chat: method('Chat', true, true),
} satisfies ServiceDefinition

/** An in-process gRPC service. Closed after the test. */
export class GrpcService {
  port = 0
  private readonly credentials: ServerCredentials
  private readonly options: ServerOptions
  private server = new Server()
  /** The calls whose messages the test sends. */
  readonly listeners: ServerWritableStream<Bytes, Bytes>[] = []
  /** The number of calls that their clients cancelled, or that passed their deadline. */
  cancelCount = 0
  /** Calls with one response that was sent. */
  private readonly finished = new WeakSet<AnyCall>()
  callCount = 0
  /** The addresses that calls came from. */
  readonly peers = new Set<string>()

  private constructor(credentials: ServerCredentials, options: ServerOptions) {
    this.credentials = credentials
    this.options = { 'grpc.max_receive_message_length': -1, ...options }
  }

  static async start(
    credentials: ServerCredentials,
    options: ServerOptions = {},
  ): Promise<GrpcService> {
    const service = new GrpcService(credentials, options)
    await service.listenOn(0)
    onTestFinished(() => service.server.forceShutdown())
    return service
  }

  /** Closes every connection, and listens again on the same port. */
  async restart(): Promise<void> {
    this.server.forceShutdown()
    await this.listenOn(this.port)
  }

  get pingCount(): number {
    return serverPings(this.server)
  }

  /** Accepts connections that are injected directly, without a port. */
  injector(): { injectConnection(connection: Duplex): void } {
    return this.server.createConnectionInjector(this.credentials)
  }

  private async listenOn(port: number): Promise<void> {
    this.server = new Server(this.options)
    this.server.addService(ECHO, {
      Unary: (call: ServerUnaryCall<Bytes, Bytes>, done: sendUnaryData<Bytes>) =>
        this.unary(call, done),
      Listen: (call: ServerWritableStream<Bytes, Bytes>) => this.listen(call),
      Join: (call: ServerReadableStream<Bytes, Bytes>, done: sendUnaryData<Bytes>) =>
        this.join(call, done),
      Chat: (call: ServerDuplexStream<Bytes, Bytes>) => this.chat(call),
    })
    this.port = await new Promise((resolve, reject) => {
      this.server.bindAsync(`127.0.0.1:${port}`, this.credentials, (error, bound) => {
        if (error === null) resolve(bound)
        else reject(error)
      })
    })
  }

  private unary(call: ServerUnaryCall<Bytes, Bytes>, done: sendUnaryData<Bytes>): void {
    this.seen(call)
    const text = call.request.length < 100 ? call.request.toString() : ''
    if (text === 'wait') return
    const trailers = new Metadata()
    trailers.set('x-trailing', 'last words')
    this.finished.add(call)
    if (text === 'fail') {
      done({ code: status.NOT_FOUND, details: 'no such thing: 100 % gone', metadata: trailers })
    } else {
      done(null, call.request, trailers)
    }
  }

  private listen(call: ServerWritableStream<Bytes, Bytes>): void {
    this.seen(call)
    this.listeners.push(call)
  }

  private join(call: ServerReadableStream<Bytes, Bytes>, done: sendUnaryData<Bytes>): void {
    this.seen(call)
    const messages: Bytes[] = []
    call.on('data', (message: Bytes) => messages.push(message))
    call.on('end', () => {
      this.finished.add(call)
      done(null, Buffer.concat(messages))
    })
  }

  private chat(call: ServerDuplexStream<Bytes, Bytes>): void {
    this.seen(call)
    call.on('data', (message: Bytes) => {
      if (message.equals(Buffer.from('bye'))) call.end()
      else call.write(message)
    })
    call.on('end', () => call.end())
  }

  /** grpc-js emits `cancelled` for every call, even after its status was sent. */
  private seen(call: AnyCall): void {
    this.callCount += 1
    this.peers.add(call.getPeer())
    call.on('cancelled', () => {
      if (!this.finished.has(call)) this.cancelCount += 1
    })
  }
}
