import { type Client, getChannelzHandlers, type Server } from '@grpc/grpc-js'

/** The parts of grpc-js's connection statistics (channelz) that tests need. */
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
function queryChannelz(name: string, request: object): ChannelzResponse {
  let found: ChannelzResponse = {}
  handlers[name]?.({ request }, (_error, response) => (found = response ?? {}))
  return found
}

function pingsOf(sockets: readonly SocketRef[] = []): number {
  return sockets
    .map(
      ({ socket_id }) =>
        queryChannelz('GetSocket', { socket_id }).socket?.data.keep_alives_sent ?? 0,
    )
    .reduce((sum, count) => sum + count, 0)
}

/** The keep-alive pings that a client has sent. The next one follows the acknowledgement. */
export function clientPings(client: Client): number {
  const { id } = client.getChannel().getChannelzRef()
  return (queryChannelz('GetChannel', { channel_id: id }).channel?.subchannel_ref ?? [])
    .map((ref) => pingsOf(queryChannelz('GetSubchannel', ref).subchannel?.socket_ref))
    .reduce((sum, count) => sum + count, 0)
}

/** The keep-alive pings that a server has sent on its open connections. */
export function serverPings(server: Server): number {
  const { id } = server.getChannelzRef()
  return pingsOf(
    queryChannelz('GetServerSockets', { server_id: id, start_socket_id: 0 }).socket_ref,
  )
}
