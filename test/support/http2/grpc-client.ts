import {
  type CallOptions,
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  type ClientDuplexStream,
  Metadata,
  type StatusObject,
} from '@grpc/grpc-js'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { ENDPOINT } from '../piko/endpoint.ts'
import { clientPings } from './grpc-pings.ts'

const bytesOf = (message: Buffer): Buffer => message

/** A gRPC client of the tests' endpoint, with one connection. It closes with the test. */
export class GrpcClient {
  private readonly client: Client

  constructor({ port }: HostPort, credentials: ChannelCredentials, options: ChannelOptions = {}) {
    this.client = new Client(`127.0.0.1:${port}`, credentials, {
      'grpc.max_receive_message_length': -1,
      // Node 26 refuses an IP address as the TLS server name.
      'grpc.ssl_target_name_override': 'localhost',
      'grpc.use_local_subchannel_pool': 1,
      ...options,
    })
    onTestFinished(() => this.client.close())
  }

  get pingCount(): number {
    return clientPings(this.client)
  }

  /** Begins a call to a method of `GrpcService`. All kinds of calls look the same to a client. */
  call(method: string, options: CallOptions = {}): GrpcCall {
    const metadata = new Metadata()
    metadata.set('x-piko-endpoint', ENDPOINT)
    const path = `/test.Echo/${method}`
    return new GrpcCall(
      this.client.makeBidiStreamRequest(path, bytesOf, bytesOf, metadata, options),
    )
  }
}

export class GrpcCall {
  private readonly stream: ClientDuplexStream<Buffer, Buffer>
  private readonly status: Promise<StatusObject>

  constructor(stream: ClientDuplexStream<Buffer, Buffer>) {
    this.stream = stream
    // A status that is not OK is an error, too.
    stream.on('error', () => {})
    this.status = new Promise((resolve) => stream.once('status', resolve))
  }

  send(message: Uint8Array | string): this {
    this.stream.write(Buffer.from(message as string))
    return this
  }

  /** No more messages follow. */
  end(): this {
    this.stream.end()
    return this
  }

  cancel(): void {
    this.stream.cancel()
  }

  /** Waits for the next message. */
  async message(): Promise<Buffer> {
    for (;;) {
      const message = this.stream.read() as Buffer | null
      if (message !== null) return message
      const ended = this.status.then(({ code, details }) => {
        throw new Error(`the call has ended: ${code} ${details}`)
      })
      await Promise.race([once(this.stream, 'readable'), ended])
    }
  }

  async text(): Promise<string> {
    return (await this.message()).toString()
  }

  /** Waits for the status, which follows the last message. */
  async ending(): Promise<{ code: number; details: string; trailing: unknown }> {
    this.stream.resume()
    const { code, details, metadata } = await this.status
    return { code, details, trailing: metadata.get('x-trailing')[0] }
  }
}
