import { type Client, getChannelzHandlers, type Server } from '@grpc/grpc-js'

/** What grpc-js knows of its connections (channelz), as far as a test needs it. */
interface ChannelzResponse {
  readonly channel?: { readonly subchannel_ref: readonly { readonly subchannel_id: number }[] }
  readonly subchannel?: { readonly socket_ref: readonly SocketRef[] }
  readonly socket_ref?: readonly SocketRef[]
  readonly socket?: { readonly data: { readonly keep_alives_sent: number } }
}

interface SocketRef {
  readonly socket_id: number
}

type Handler = (
  call: { readonly request: object },
  done: (error: unknown, response?: ChannelzResponse) => void,
) => void

const handlers = getChannelzHandlers() as unknown as Readonly<Record<string, Handler>>

/** The handlers respond at once. */
function ask(name: string, request: object): ChannelzResponse {
  let found: ChannelzResponse = {}
  handlers[name]?.({ request }, (_error, response) => (found = response ?? {}))
  return found
}

function pingsOf(sockets: readonly SocketRef[] = []): number {
  return sockets
    .map(({ socket_id }) => ask('GetSocket', { socket_id }).socket?.data.keep_alives_sent ?? 0)
    .reduce((sum, count) => sum + count, 0)
}

/** The keep-alive pings that a client has sent. The next one follows the acknowledgement. */
export function clientPings(client: Client): number {
  const { id } = client.getChannel().getChannelzRef()
  return (ask('GetChannel', { channel_id: id }).channel?.subchannel_ref ?? [])
    .map((ref) => pingsOf(ask('GetSubchannel', ref).subchannel?.socket_ref))
    .reduce((sum, count) => sum + count, 0)
}

/** The same of a server, on its open connections. */
export function serverPings(server: Server): number {
  const { id } = server.getChannelzRef()
  return pingsOf(ask('GetServerSockets', { server_id: id, start_socket_id: 0 }).socket_ref)
}
