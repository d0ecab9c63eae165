import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { NO_FEATURES } from '#core/protocol/features.ts'
import type { Features, NodeFeature } from '#core/protocol/features.ts'
import { parseTunnelKey } from '#core/protocol/lost-tunnels.ts'
import {
  CLUSTER_HEADER,
  KEEP_ALIVE_HEADER,
  NODE_FEATURES_HEADER,
  NODE_HEADER,
  NOTICE_HEADER,
  OBSERVED_IP_HEADER,
  OTHER_MACHINES_HEADER,
  PUBLIC_URL_HEADER,
  RENEW_IN_HEADER,
  TUNNEL_KEY_HEADER,
} from '#core/protocol/piko-headers.ts'
import { parseNodeFeatures } from '#core/protocol/node-announcement.ts'
import { parseNotice } from '#core/protocol/node-notice.ts'
import { parseRenewIn } from '#core/protocol/token-renewal.ts'
import { parseKeepAlive } from '#core/protocol/idle-keep-alive.ts'

/** What a handshake response reports about the node and its cluster. */
export interface HandshakeInfo {
  /** The node's percent-encoded ID. Undefined for a Go Piko server, which does not send one. */
  readonly node: string | undefined
  /** The number of live nodes in the cluster. */
  readonly clusterNodeCount: number
  readonly features: Features<NodeFeature>
  /** A warning for the listener's operator. */
  readonly notice: string | undefined
  /** The URL that clients use to reach the endpoint, or undefined if the node does not know it. */
  readonly publicUrl: string | undefined
  /** The number of other machines that serve the endpoint. */
  readonly otherMachineCount: number
  /**
   * Time until the listener must renew its token on this tunnel. Infinity if no renewal is needed.
   */
  readonly renewInMs: number
  /** The secret for reporting the tunnel as lost. Undefined for the Go Piko. */
  readonly tunnelKey: string | undefined
  /** The listener's IP address as the node sees it. Empty for the Go Piko. */
  readonly clientIp: string
  /** The granted idle ping interval. Undefined if none was requested, or for the Go Piko. */
  readonly keepAliveMs: number | undefined
}

export const NO_HANDSHAKE_INFO: HandshakeInfo = {
  node: undefined,
  clusterNodeCount: 1,
  features: NO_FEATURES,
  notice: undefined,
  publicUrl: undefined,
  otherMachineCount: 0,
  renewInMs: Number.POSITIVE_INFINITY,
  tunnelKey: undefined,
  clientIp: '',
  keepAliveMs: undefined,
}

/** The handshake result of one dial. The fields keep their defaults if there was no response. */
export interface DialResult {
  /** The update status that the handshake carried. */
  updateReport?: string | undefined
  /** Information about the node that accepted the handshake. */
  nodeInfo: HandshakeInfo
  /** Whether the response came from a node rather than a proxy in front of it. */
  isFromNode: boolean
  /** Whether the listener must try a different node. */
  needsOtherNode: boolean
  /** The delay requested by Retry-After, or 0. */
  retryAfterMs: number
  /** The IP address that accepted the TCP connection. */
  address?: string | undefined
}

export function createDialResult(): DialResult {
  return { nodeInfo: NO_HANDSHAKE_INFO, isFromNode: false, needsOtherNode: false, retryAfterMs: 0 }
}

export function parseHandshakeInfo(headers: IncomingHttpHeaders): HandshakeInfo {
  const node = headers[NODE_HEADER]
  const clientIp = String(headers[OBSERVED_IP_HEADER])
  const count = Number(headers[CLUSTER_HEADER])
  return {
    node: typeof node === 'string' ? node : undefined,
    clusterNodeCount: Number.isSafeInteger(count) ? count : 1,
    features: parseNodeFeatures(headers[NODE_FEATURES_HEADER]),
    notice: parseNotice(headers[NOTICE_HEADER]),
    publicUrl: parsePublicUrl(headers[PUBLIC_URL_HEADER]),
    otherMachineCount: parseOtherMachines(headers[OTHER_MACHINES_HEADER]),
    renewInMs: parseRenewIn(headers[RENEW_IN_HEADER]),
    tunnelKey: parseTunnelKey(headers[TUNNEL_KEY_HEADER]),
    clientIp: isIP(clientIp) === 0 ? '' : clientIp,
    keepAliveMs: parseKeepAlive(headers[KEEP_ALIVE_HEADER]),
  }
}

/** Returns the node details to include in a listener's log. */
export function toNodeLogFields({
  node,
  publicUrl,
}: HandshakeInfo): Readonly<Record<string, string>> {
  return {
    ...(node !== undefined && { node }),
    ...(publicUrl !== undefined && { 'public-url': publicUrl }),
  }
}

/** Longer public URLs are ignored. */
const URL_CHARACTERS_MAX = 1024

/**
 * Matches an http(s) URL of printable ASCII characters, which is safe to print in logs and
 * terminals.
 */
const PLAIN_URL = /^https?:\/\/[!-~]+$/

/** Parses `x-piko-public-url`. Returns undefined if it is missing, malformed or too long. */
function parsePublicUrl(header: unknown): string | undefined {
  if (typeof header !== 'string' || header.length > URL_CHARACTERS_MAX) return undefined
  return PLAIN_URL.test(header) ? header : undefined
}

/** Parses `x-piko-other-machines`. Returns 0 if it is missing or malformed. */
function parseOtherMachines(header: unknown): number {
  return typeof header === 'string' && /^\d{1,6}$/.test(header) ? Number(header) : 0
}
