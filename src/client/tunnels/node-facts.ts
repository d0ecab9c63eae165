import type { IncomingHttpHeaders } from 'node:http'
import { NO_FEATURES } from '../../announcement/features.ts'
import type { Features, NodeFeature } from '../../announcement/features.ts'
import { NODE_FEATURES_FIELD, nodeFeatures } from '../../announcement/node-announcement.ts'
import { NOTICE_FIELD, parseNotice } from '../../announcement/node-notice.ts'
import { OTHER_MACHINES_FIELD, parseOtherMachines } from '../../announcement/other-machines.ts'
import { PUBLIC_URL_FIELD, parsePublicUrl } from '../../announcement/public-url.ts'
import { parseRenewIn, RENEW_IN_FIELD } from '../../announcement/token-renewal.ts'

/** What a node says about itself and its cluster in the response to a handshake. */
export interface NodeFacts {
  /** The node's id, percent-encoded; undefined with the Go Piko. */
  readonly node: string | undefined
  /** The number of live nodes in the cluster. */
  readonly clusterNodes: number
  readonly features: Features<NodeFeature>
  /** A warning for the operator of the listener. */
  readonly notice: string | undefined
  /** The URL at which clients reach the endpoint; undefined when the node does not know it. */
  readonly publicUrl: string | undefined
  /** The number of other machines that serve the endpoint. */
  readonly otherMachines: number
  /** When the node wants a fresh token on the tunnel; infinite: never. */
  readonly renewInMs: number
}

export const NO_NODE: NodeFacts = {
  node: undefined,
  clusterNodes: 1,
  features: NO_FEATURES,
  notice: undefined,
  publicUrl: undefined,
  otherMachines: 0,
  renewInMs: Number.POSITIVE_INFINITY,
}

export function readNodeFacts(fields: IncomingHttpHeaders): NodeFacts {
  const node = fields['x-piko-node']
  const count = Number(fields['x-piko-cluster'])
  return {
    node: typeof node === 'string' ? node : undefined,
    clusterNodes: Number.isSafeInteger(count) ? count : 1,
    features: nodeFeatures(fields[NODE_FEATURES_FIELD]),
    notice: parseNotice(fields[NOTICE_FIELD]),
    publicUrl: parsePublicUrl(fields[PUBLIC_URL_FIELD]),
    otherMachines: parseOtherMachines(fields[OTHER_MACHINES_FIELD]),
    renewInMs: parseRenewIn(fields[RENEW_IN_FIELD]),
  }
}

/** The facts that the log of a listener shows. */
export function shownFacts({ node, publicUrl }: NodeFacts): Readonly<Record<string, string>> {
  return {
    ...(node !== undefined && { node }),
    ...(publicUrl !== undefined && { 'public-url': publicUrl }),
  }
}
