import { Socket } from 'node:net'
import { DEFAULT_GOSSIP_CONFIG } from '#core/gossip/config.ts'
import { buildProbeRequest, parseProbeResponse, type ProbeResponse } from '#core/gossip/probe.ts'
import type { DialCallback } from '#io/net/socket/socket-dialer.ts'
import { errorCode } from '#std/errors.ts'
import { StreamKind, type GossipPort } from './gossip-port.ts'
import type { ProbeFailure } from './readiness.ts'
import { runSync, type SyncCounters } from './sync-stream.ts'

const PROBE_TIMEOUT_MS = 5_000
/** The TLS alert with which a node rejects the ID of a secret that it lacks (RFC 4279 §2). */
const UNKNOWN_KEY_CODE = 'ERR_SSL_TLSV1_ALERT_UNKNOWN_PSK_IDENTITY'

/** `unintelligible` means that the connection was accepted, but no valid response arrived. */
type ProbeOutcome = ProbeResponse | 'refused' | 'silent' | 'unknown-key' | 'unintelligible'

interface NodeProberOptions {
  readonly port: Pick<GossipPort, 'dial'>
  readonly hasSecret: boolean
  readonly counters: SyncCounters
}

/** Asks an address over TCP for the node's identity and the nodes that it knows. Never rejects. */
export class NodeProber {
  private readonly options: NodeProberOptions

  constructor(options: NodeProberOptions) {
    this.options = options
  }

  /**
   * Probes an address, and finds out whether a failure is due to the cluster secret. If only one
   * side has a secret, only that side speaks TLS, so a second probe uses the other protocol. Its
   * response is unauthenticated, and is discarded.
   */
  async probeAndDiagnose(address: string): Promise<ProbeResponse | ProbeFailure> {
    const outcome = await this.probe(address)
    if (outcome === 'unknown-key') return 'secret-differs'
    if (outcome !== 'unintelligible') return outcome
    const secondOutcome = await this.probe(address, { invertsTls: true })
    if (secondOutcome === 'unknown-key') return 'secret-required'
    return this.options.hasSecret && typeof secondOutcome === 'object' ? 'secret-unset' : 'silent'
  }

  async probe(address: string, { invertsTls = false } = {}): Promise<ProbeOutcome> {
    const { port, counters } = this.options
    return new Promise((resolve) => {
      let isConnected = false
      const onDialed: DialCallback = (outcome) => {
        if (!(outcome instanceof Socket)) {
          return resolve(errorCode(outcome) === 'ECONNREFUSED' ? 'refused' : 'silent')
        }
        isConnected = true
        outcome.once('error', (error) => {
          if (isUnknownKeyError(error)) resolve('unknown-key')
        })
        outcome.once('close', () => resolve('unintelligible'))
        return runSync(outcome, {
          firstMessage: buildProbeRequest(),
          bytesMax: DEFAULT_GOSSIP_CONFIG.syncBytesMax,
          counters,
          receive: (message): undefined => {
            resolve(parseProbeResponse(message) ?? 'silent')
          },
        })
      }
      const cancel = port.dial(address, StreamKind.sync, onDialed, { invertsTls })
      const onTimeout = (): void => {
        cancel()
        resolve(isConnected ? 'unintelligible' : 'silent')
      }
      setTimeout(onTimeout, PROBE_TIMEOUT_MS).unref()
    })
  }
}

/** If the alert fails a pending write, Node.js reports EPROTO and names the alert only in text. */
function isUnknownKeyError(error: Error): boolean {
  const code = errorCode(error)
  return (
    code === UNKNOWN_KEY_CODE || (code === 'EPROTO' && /alert number 115\b/.test(error.message))
  )
}
