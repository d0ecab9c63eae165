import type { Socket } from 'node:net'
import { clientNetwork } from '../../std/client-network.ts'
import { TurnShare } from '../loop/turn-share.ts'
import { peerAddress } from '../socket/peer-address.ts'
import type { NetworkSet } from './network-set.ts'

/**
 * Assigns event-loop quotas to a port's clients. All connections from one client share a quota. An
 * exempt IP represents many clients, so each of its connections gets its own.
 */
export class ClientTurns {
  private readonly exempt: NetworkSet
  private readonly clients = new Map<string, { readonly quota: TurnShare; refs: number }>()

  constructor(exempt: NetworkSet) {
    this.exempt = exempt
  }

  shareOf(socket: Socket): TurnShare {
    const address = peerAddress(socket)
    if (address === '' || socket.destroyed || this.exempt.includes(address)) return new TurnShare()
    const network = clientNetwork(address)
    const client = this.clients.get(network) ?? { quota: new TurnShare(), refs: 0 }
    this.clients.set(network, client)
    client.refs += 1
    socket.once('close', () => {
      client.refs -= 1
      if (client.refs === 0) this.clients.delete(network)
    })
    return client.quota
  }
}
