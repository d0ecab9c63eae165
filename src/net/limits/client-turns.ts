import type { Socket } from 'node:net'
import { clientNetwork } from '../../std/client-network.ts'
import { TurnShare } from '../loop/turn-share.ts'
import { peerAddress } from '../socket/peer-address.ts'
import type { NetworkSet } from './network-set.ts'

/**
 * The shares of the event loop that the clients of a port have. All connections of a client have
 * one together. An exempt address stands for many clients, so each of its connections has its own.
 */
export class ClientTurns {
  private readonly exempt: NetworkSet
  private readonly clients = new Map<string, { readonly share: TurnShare; users: number }>()

  constructor(exempt: NetworkSet) {
    this.exempt = exempt
  }

  shareOf(socket: Socket): TurnShare {
    const address = peerAddress(socket)
    if (address === '' || socket.destroyed || this.exempt.includes(address)) return new TurnShare()
    const network = clientNetwork(address)
    const client = this.clients.get(network) ?? { share: new TurnShare(), users: 0 }
    this.clients.set(network, client)
    client.users += 1
    socket.once('close', () => {
      client.users -= 1
      if (client.users === 0) this.clients.delete(network)
    })
    return client.share
  }
}
