/** A listener's routing options, and the labels that distinguish it within its endpoint. */
export interface ListenerTraits {
  /** The load-balancing weight relative to the endpoint's other listeners, from 0 to 100. */
  readonly weight: number
  /**
   * The failover priority. A lower number is preferred; listeners with a higher number are backups.
   */
  readonly priority: number
  /** The requested session affinity mode (see core/protocol/affinity-mode.ts), or '' for none. */
  readonly affinity: string
  /**
   * True if the listener gives access to an agent's network. If such a listener cannot connect to a
   * destination, the connection is retried on another listener.
   */
  readonly isNetwork?: boolean
  /** The labels that routing rules match on. */
  readonly labels: ReadonlyMap<string, string>
}

export const WEIGHT_MAX = 100
export const PRIORITY_MAX = 100

const NO_LABELS: ReadonlyMap<string, string> = new Map()

export const DEFAULT_TRAITS: ListenerTraits = {
  weight: WEIGHT_MAX,
  priority: 1,
  affinity: '',
  labels: NO_LABELS,
}

/** Whether the listener has non-default options that affect routing for its whole endpoint. */
export function hasRoutingOptions({
  weight,
  priority,
  affinity,
  isNetwork,
}: ListenerTraits): boolean {
  if (isNetwork === true) return true
  return weight !== DEFAULT_TRAITS.weight || priority !== DEFAULT_TRAITS.priority || affinity !== ''
}

/** The maximum length of a gossip value (see core/gossip/config.ts). */
const GOSSIP_VALUE_LENGTH_MAX = 256
const NETWORK_FIELD = 'network=1'
const LABEL_PREFIX = 'label.'

/**
 * Serializes the traits as a gossip value, such as `weight=10&affinity=mcp&label.version=canary`.
 * The weight is always included. Other options are omitted if they have their default value, and
 * labels are omitted if they exceed the size limit.
 */
export function formatTraits(traits: ListenerTraits): string {
  const { weight, priority, affinity, labels } = traits
  let text = `weight=${weight}`
  if (priority !== DEFAULT_TRAITS.priority) text += `&priority=${priority}`
  if (affinity !== '') text += `&affinity=${encodeURIComponent(affinity)}`
  if (traits.isNetwork === true) text += `&${NETWORK_FIELD}`
  for (const [name, value] of labels) {
    const label = `&${LABEL_PREFIX}${name}=${encodeURIComponent(value)}`
    if (text.length + label.length <= GOSSIP_VALUE_LENGTH_MAX) text += label
  }
  return text
}

/** Whether these labels fit in a gossip value together with any weight and priority. */
export function labelsFitInGossip(labels: ReadonlyMap<string, string>): boolean {
  const text = formatTraits({ weight: WEIGHT_MAX, priority: PRIORITY_MAX, affinity: '', labels })
  return parseTraits(text).labels.size === labels.size
}

/** Parses a gossip value. Ignores malformed fields and unknown fields from newer releases. */
export function parseTraits(text: string): ListenerTraits {
  let { weight, priority, affinity } = DEFAULT_TRAITS
  const labels = new Map<string, string>()
  const fields = text.split('&')
  for (const field of fields) {
    const separatorIndex = field.indexOf('=')
    const name = field.slice(0, separatorIndex)
    const value = decodeOrEmpty(field.slice(separatorIndex + 1))
    if (name === 'weight') weight = parseBoundedInteger(value, WEIGHT_MAX) ?? weight
    else if (name === 'priority') priority = parseBoundedInteger(value, PRIORITY_MAX) ?? priority
    else if (name === 'affinity') affinity = value
    else if (name.startsWith(LABEL_PREFIX)) labels.set(name.slice(LABEL_PREFIX.length), value)
  }
  const traits = { weight, priority, affinity, labels: labels.size > 0 ? labels : NO_LABELS }
  return fields.includes(NETWORK_FIELD) ? { ...traits, isNetwork: true } : traits
}

function parseBoundedInteger(text: string, max: number): number | undefined {
  return /^\d{1,3}$/.test(text) && Number(text) <= max ? Number(text) : undefined
}

function decodeOrEmpty(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return ''
  }
}
