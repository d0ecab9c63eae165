import type { IncomingMessage } from 'node:http'
import { DENIALS } from '../../../auth/denial.ts'
import { type LocalReply, requestError } from '../../../net/http/local-reply.ts'
import { keptConnections, readBytes, sendRequest } from '../../../net/outbound/http-request.ts'
import { SocketDialer } from '../../../net/socket/socket-dialer.ts'
import { clientNetwork } from '../../../std/client-network.ts'
import { describeError, errorCode } from '../../../std/errors.ts'
import { FairShares } from '../../../std/fair-shares.ts'
import type { AccessMethod, Identification } from '../../policy/access-method.ts'
import type { AccessRule } from '../../policy/access-settings.ts'
import type { FilteredRequest } from '../../policy/request-filter.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { decisionOf, type ForwardResponse, questionFields } from './forward-exchange.ts'

const TIMEOUT_MS = 5_000
/** For each server, so that one that hangs does not close the endpoints of others. */
const IN_FLIGHT_MAX = 512
const IDLE_MAX = 32
/** A page for signing in. */
const BODY_BYTES_MAX = 256 * 1024

/** `forward`: asks the server at a rule's `forward_url` about each request. */
class ForwardAuth implements AccessMethod {
  readonly name = 'forward'
  private readonly node: NodeServices
  private readonly dialer = new SocketDialer()
  private readonly connections = keptConnections(IDLE_MAX)
  /** By URL; none is unused. */
  private readonly inFlight = new Map<string, FairShares>()

  constructor(node: NodeServices) {
    this.node = node
  }

  async identify(asked: FilteredRequest, { forwardUrl }: AccessRule): Promise<Identification> {
    const url = new URL(forwardUrl)
    const failed = (reason: string): LocalReply => ({
      ...DENIALS.unavailable,
      error: 'the forward server failed',
      detail: `${url.host}: ${reason}`,
    })
    const client = clientNetwork(asked.clientAddress)
    const shares = this.inFlight.get(forwardUrl) ?? new FairShares(IN_FLIGHT_MAX)
    if (!shares.take(client)) return failed('too many requests wait for it')
    this.inFlight.set(forwardUrl, shares)
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    try {
      const response = await this.ask(url, asked, signal)
      return decisionOf(response) ?? failed(`status ${response.status}`)
    } catch (error) {
      return failed(signal.aborted ? 'no response in time' : describeError(error))
    } finally {
      shares.release(client)
      if (shares.isUnused) this.inFlight.delete(forwardUrl)
    }
  }

  /** The server decides about every request, so this is for a revoked caller. */
  challenge(): LocalReply {
    return requestError(403, DENIALS['revoked-token'].error)
  }

  private async ask(
    url: URL,
    asked: FilteredRequest,
    signal: AbortSignal,
  ): Promise<ForwardResponse> {
    const { dialer, connections } = this
    const headers = questionFields(asked, this.hostOf(asked))
    const request = { url, headers, dialer, signal, isOfClient: true }
    // The server may have closed a kept connection at this moment.
    const again = async (error: unknown): Promise<IncomingMessage> => {
      if (errorCode(error) !== 'ECONNRESET') throw error
      return sendRequest(request)
    }
    const response = await sendRequest({ ...request, connections }).catch(again)
    const body = await readBytes(response, BODY_BYTES_MAX)
    return { status: response.statusCode ?? 0, fields: response.rawHeaders, body }
  }

  /** Never the client's word: a host that the server lets pass can lead to any endpoint. */
  private hostOf({ request: { host, endpointId = '' }, routeKey }: FilteredRequest): string {
    const { publicOrigins } = this.node
    const origin = publicOrigins.of(host, routeKey) ?? publicOrigins.usualOf(routeKey)
    return origin === undefined ? encodeURIComponent(endpointId) : new URL(origin).host
  }
}

export const forwardAuth = defineFeature({
  build: (node) => ({ accessMethod: new ForwardAuth(node) }),
})
