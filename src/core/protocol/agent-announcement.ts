import { BoundedMap } from '#std/bounded-map.ts'
import { formatAffinityMode, NO_AFFINITY, parseAffinityMode } from './affinity-mode.ts'
import type { AffinityMode } from './affinity-mode.ts'
import { FEATURE_NAME, NO_FEATURES } from './features.ts'
import type { AgentFeature, Features } from './features.ts'
import { AGENT_HEADER, LABELS_HEADER } from './piko-headers.ts'
import {
  DEFAULT_BALANCING,
  isPriority,
  isWeight,
  type ListenerBalancingOptions,
} from './listener-balancing.ts'
import { Token, parseDictionary, serializeDictionary } from './structured-dictionary.ts'
import type { BareItem, DictionaryMember } from './structured-dictionary.ts'

/** Maximum length of `x-piko-agent`. The header is ASCII, so this is also its size in bytes. */
export const AGENT_HEADER_CHARACTERS_MAX = 1024

/**
 * Maximum length of `x-piko-labels`. It fits the maximum number of labels even if percent-encoding
 * expands every character to nine.
 */
const LABELS_HEADER_CHARACTERS_MAX = 10_000

export const LABELS_MAX = 16
export const LABEL_KEY = /^[a-z][a-z0-9_.-]{0,31}$/
export const LABEL_CHARACTERS_MAX = 64
const NAME_CHARACTERS_MAX = 128
const WORD_CHARACTERS_MAX = 64
const FEATURES_MAX = 64

/** 128 random bits in hexadecimal. */
const LISTENER_ID = /^[0-9a-f]{32}$/

/** Control characters are stripped, because announcements appear in logs and status pages. */
const CONTROL_CHARACTERS = /\p{Cc}/gu

/** The metadata that an agent or SDK program sends when it opens a tunnel for a listener. */
export interface AgentAnnouncement extends ListenerBalancingOptions {
  /**
   * Identifies the listener across its tunnels and reconnects: 32 hexadecimal digits. Empty if the
   * agent did not announce it.
   */
  readonly listenerId: string
  /**
   * A display name for logs and status pages, by default the host name. Empty if the agent did not
   * announce it.
   */
  readonly name: string
  /** The program's version, such as `2.0.0`. */
  readonly version: string
  /** Operating system and CPU architecture, such as `linux-x64`. */
  readonly platform: string
  readonly features: Features<AgentFeature>
  /** Labels from the agent's configuration: `region` → `eu`. */
  readonly labels: ReadonlyMap<string, string>
  /** The session affinity that the listener requests (affinity-mode.ts). */
  readonly affinity: AffinityMode
  /** The listener's response timeout, if announced. */
  readonly timeoutMs?: number | undefined
  /** When a share found its name free, as Unix time on a node. The latest claim wins. */
  readonly claimedAtMs?: number | undefined
}

/** Defaults for agents that announce nothing: the Go Piko, and builds that predate the header. */
export const DEFAULT_ANNOUNCEMENT: AgentAnnouncement = {
  listenerId: '',
  name: '',
  version: '',
  platform: '',
  features: NO_FEATURES,
  labels: new Map(),
  affinity: NO_AFFINITY,
  ...DEFAULT_BALANCING,
}

/**
 * Serializes an announcement as handshake headers. If `x-piko-agent` would be too long, the labels
 * move to `x-piko-labels`. If `x-piko-agent` is still too long, the name is omitted.
 */
export function serializeAgentAnnouncement(
  announcement: AgentAnnouncement,
): Readonly<Record<string, string>> {
  const fullHeader = formatAgentHeader(announcement)
  if (fitsInHeader(fullHeader)) return { [AGENT_HEADER]: fullHeader }
  const withoutLabels = { ...announcement, labels: NO_LABELS }
  const text =
    [withoutLabels, { ...withoutLabels, name: '' }].map(formatAgentHeader).find(fitsInHeader) ?? ''
  if (announcement.labels.size === 0) return { [AGENT_HEADER]: text }
  const labels = serializeDictionary([['labels', { value: true, parameters: announcement.labels }]])
  return { [AGENT_HEADER]: text, [LABELS_HEADER]: labels }
}

const NO_LABELS: ReadonlyMap<string, string> = new Map()

function formatAgentHeader({
  listenerId,
  features,
  labels,
  affinity,
  weight,
  priority,
  timeoutMs,
  claimedAtMs,
  ...stringFields
}: AgentAnnouncement): string {
  const members: [string, DictionaryMember['value'], ReadonlyMap<string, string>?][] = [
    ['id', listenerId],
    ['name', stringFields.name.replaceAll(CONTROL_CHARACTERS, '').slice(0, NAME_CHARACTERS_MAX)],
    ['version', stringFields.version],
    ['platform', stringFields.platform],
    ['features', Array.from(features, (name) => new Token(name))],
  ]
  if (affinity.kind !== 'none') members.push(['affinity', formatAffinityMode(affinity)])
  if (weight !== DEFAULT_BALANCING.weight) members.push(['weight', weight])
  if (priority !== DEFAULT_BALANCING.priority) members.push(['priority', priority])
  if (timeoutMs !== undefined) members.push(['timeout', Math.ceil(timeoutMs)])
  if (claimedAtMs !== undefined) members.push(['claimed', claimedAtMs])
  if (labels.size > 0) members.push(['labels', true, labels])
  const nonEmptyMembers = members.filter(([, value]) => value !== '')
  return serializeDictionary(
    nonEmptyMembers.map(([key, value, parameters = NO_LABELS]) => [key, { value, parameters }]),
  )
}

function fitsInHeader(text: string): boolean {
  return text.length <= AGENT_HEADER_CHARACTERS_MAX
}

/**
 * Parses the announcement headers. Returns an error if they are invalid, in which case they are
 * ignored entirely. Unknown dictionary members are skipped.
 */
export function parseAgentAnnouncement(
  header: string,
  labelsHeader = '',
): AgentAnnouncement | { readonly error: string } {
  if (labelsHeader.length > LABELS_HEADER_CHARACTERS_MAX) return { error: 'labels is too long' }
  if (!fitsInHeader(header))
    return { error: `longer than ${AGENT_HEADER_CHARACTERS_MAX} characters` }
  const members = parseDictionary(labelsHeader === '' ? header : `${header}, ${labelsHeader}`)
  if (members === undefined) return { error: 'not a structured dictionary' }
  const announcement = {
    listenerId: readString(members.get('id'), (text) => LISTENER_ID.test(text)),
    name: readString(members.get('name'), createTextValidator(NAME_CHARACTERS_MAX)),
    version: readString(members.get('version'), createTextValidator(WORD_CHARACTERS_MAX)),
    platform: readString(members.get('platform'), createTextValidator(WORD_CHARACTERS_MAX)),
    features: readFeatures(members.get('features')),
    labels: readLabels(members.get('labels')),
    affinity: readAffinity(members.get('affinity')),
    weight: readNumber(members.get('weight'), isWeight, DEFAULT_BALANCING.weight),
    priority: readNumber(members.get('priority'), isPriority, DEFAULT_BALANCING.priority),
  }
  const malformedKey = Object.entries(announcement).find(([, value]) => value === undefined)?.[0]
  if (malformedKey !== undefined)
    return { error: `${MEMBER_NAMES[malformedKey] ?? malformedKey} is malformed` }
  const timeoutMs = members.get('timeout')?.value
  const claimedAtMs = members.get('claimed')?.value
  // With a spread, V8 would give every announcement its own hidden class.
  return Object.assign(
    announcement,
    typeof timeoutMs === 'number' && { timeoutMs },
    typeof claimedAtMs === 'number' && { claimedAtMs },
  ) as AgentAnnouncement
}

const MEMBER_NAMES: Readonly<Record<string, string>> = { listenerId: 'id' }

function createTextValidator(charactersMax: number): (text: string) => boolean {
  return (text) => text.length <= charactersMax && text.search(CONTROL_CHARACTERS) === -1
}

/**
 * Reads a string member of the dictionary. Returns '' if it is missing, and undefined if it is
 * malformed.
 */
function readString(
  member: DictionaryMember | undefined,
  isValid: (text: string) => boolean,
): string | undefined {
  if (member === undefined) return ''
  const { value } = member
  return typeof value === 'string' && isValid(value) ? value : undefined
}

/** Feature sets by their joined names. A fleet has few distinct sets, which its tunnels share. */
const sharedFeatures = new BoundedMap<string, Features<AgentFeature>>(64)

function readFeatures(member: DictionaryMember | undefined): Features<AgentFeature> | undefined {
  if (member === undefined) return NO_FEATURES
  const { value } = member
  if (!Array.isArray(value) || value.length > FEATURES_MAX) return undefined
  const names = value.map((item: BareItem) => (item instanceof Token ? item.text : '?'))
  const key = names.join(' ')
  if (!sharedFeatures.has(key) && names.every((name) => FEATURE_NAME.test(name)))
    sharedFeatures.set(key, new Set(names))
  return sharedFeatures.get(key)
}

function readNumber(
  member: DictionaryMember | undefined,
  isValid: (value: unknown) => value is number,
  fallback: number,
): number | undefined {
  if (member === undefined) return fallback
  return isValid(member.value) ? member.value : undefined
}

function readAffinity(member: DictionaryMember | undefined): AffinityMode | undefined {
  if (member === undefined) return NO_AFFINITY
  if (typeof member.value !== 'string') return undefined
  // Ignore modes added by later versions.
  return parseAffinityMode(member.value) ?? NO_AFFINITY
}

function readLabels(member: DictionaryMember | undefined): ReadonlyMap<string, string> | undefined {
  if (member === undefined) return NO_LABELS
  if (member.value !== true || member.parameters.size > LABELS_MAX) return undefined
  const labels = new Map<string, string>()
  for (const [key, value] of member.parameters) {
    if (!isLabel(key, value)) return undefined
    labels.set(key, value)
  }
  return labels
}

/** Returns true if nodes accept the label. */
export function isLabel(key: string, value: BareItem): value is string {
  return (
    LABEL_KEY.test(key) &&
    typeof value === 'string' &&
    createTextValidator(LABEL_CHARACTERS_MAX)(value)
  )
}
