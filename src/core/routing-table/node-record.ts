import {
  FIRST_RELAY_VERSION,
  parseFeatures,
  parseRelayVersion,
  type ClusterNode,
  type NodeKey,
  type NodeStatus,
} from './node.ts'
import type { RouteKey } from './route-key.ts'

const NO_FEATURES: ReadonlySet<string> = new Set()

type FeaturesKind = 'features' | 'later-features'

/** The mutable form of a ClusterNode, which ClusterTable updates from gossip events. */
export interface NodeRecord extends ClusterNode {
  gossipAddress: string
  status: NodeStatus
  proxyAddress: string
  adminAddress: string
  adminTls: boolean
  relayVersion: number
  features: ReadonlySet<string>
  /** The raw values of the two gossip keys that are merged into `features`. */
  readonly rawFeatures: Record<FeaturesKind, string>
  isLeaving: boolean
  records: string
  extendedRecordsDigest: string
  wantsUpstreams: boolean
  isSharingEnabled: boolean
  readonly endpoints: Map<RouteKey, number>
}

/** Creates the record of a node that has not advertised any keys yet. */
export function createNodeRecord(id: string, gossipAddress: string, isWorker = false): NodeRecord {
  return {
    id,
    isWorker,
    gossipAddress,
    status: 'reachable',
    proxyAddress: '',
    adminAddress: '',
    adminTls: false,
    relayVersion: FIRST_RELAY_VERSION,
    features: NO_FEATURES,
    rawFeatures: { features: '', 'later-features': '' },
    isLeaving: false,
    records: '',
    extendedRecordsDigest: '',
    wantsUpstreams: false,
    isSharingEnabled: false,
    endpoints: new Map(),
  }
}

/** Updates the node attribute that corresponds to a gossip key. */
export function setAttribute(node: NodeRecord, kind: NodeKey['kind'], value: string): void {
  if (kind === 'proxy-address') node.proxyAddress = value
  else if (kind === 'admin-address') node.adminAddress = value
  else if (kind === 'admin-tls') node.adminTls = value === 'true'
  else if (kind === 'relay-version') node.relayVersion = parseRelayVersion(value)
  else if (kind === 'features' || kind === 'later-features') setFeatures(node, kind, value)
  else if (kind === 'leaving') node.isLeaving = value === 'true'
  else if (kind === 'records') node.records = value
  else if (kind === 'later-records') node.extendedRecordsDigest = value
  else if (kind === 'seeks-upstreams') node.wantsUpstreams = value === 'true'
  else if (kind === 'sharing') node.isSharingEnabled = value === 'true'
}

/** Resets a node attribute after its gossip key was deleted. */
export function resetAttribute(node: NodeRecord, kind: NodeKey['kind']): void {
  if (kind === 'relay-version') node.relayVersion = FIRST_RELAY_VERSION
  else if (kind === 'features' || kind === 'later-features') setFeatures(node, kind, '')
}

function setFeatures(node: NodeRecord, kind: FeaturesKind, value: string): void {
  node.rawFeatures[kind] = value
  const { features: baseFeatures, 'later-features': extraFeatures } = node.rawFeatures
  node.features = new Set([...parseFeatures(baseFeatures), ...parseFeatures(extraFeatures)])
}
