import type { Socket } from 'node:net'
import { clientNetwork } from '../../std/client-network.ts'
import { LoopQuota } from '../loop/loop-quota.ts'
import { peerAddress } from '../socket/peer-address.ts'
import type { CidrSet } from './cidr-set.ts'

/**
 * Assigns event-loop time quotas to a port's clients. All connections from one client share a
 * quota. An exempt IP, such as a load balancer, represents many clients, so each of its connections
 * gets a separate quota.
 */
export class ClientQuotas {
  private readonly exempt: CidrSet
  private readonly clients = new Map<string, { readonly quota: LoopQuota; refs: number }>()

  constructor(exempt: CidrSet) {
    this.exempt = exempt
  }

  getQuota(socket: Socket): LoopQuota {
    const address = peerAddress(socket)
    if (address === '' || socket.destroyed || this.exempt.includes(address)) return new LoopQuota()
    const network = clientNetwork(address)
    const client = this.clients.get(network) ?? { quota: new LoopQuota(), refs: 0 }
    this.clients.set(network, client)
    client.refs += 1
    socket.once('close', () => {
      client.refs -= 1
      if (client.refs === 0) this.clients.delete(network)
    })
    return client.quota
  }
}
