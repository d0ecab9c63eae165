import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  type Node,
  type Pair,
  type Scalar,
} from 'yaml'
import type { Range } from '../diagnostics/source-file.ts'

/**
 * A simplified YAML tree for configuration. Aliases and merge keys are resolved, each scalar keeps
 * its source text, and each node has its range in the file.
 */
export type YamlNode = YamlText | YamlNull | YamlList | YamlMap

export interface YamlText extends Range {
  readonly kind: 'text'
  readonly text: string
  /** Whether the scalar is unquoted. */
  readonly isPlain?: boolean
  readonly blank?: BlankReason | undefined
}

/** An empty value, `null` or `~`. The setting keeps its default. */
export interface YamlNull extends Range {
  readonly kind: 'null'
  readonly blank?: BlankReason | undefined
}

/**
 * Why a YAML value is implicitly empty: its text was read as an anchor (`&`) or a comment (`#`), or
 * there was no text (`nothing`).
 */
export type BlankReason = '&' | '#' | 'nothing'

export interface YamlList extends Range {
  readonly kind: 'list'
  readonly items: readonly YamlNode[]
}

export interface YamlMap extends Range {
  readonly kind: 'map'
  readonly entries: readonly YamlEntry[]
}

export interface YamlEntry {
  readonly name: string
  readonly key: Range
  readonly value: YamlNode
}

/** A problem in a range of the document, or in the document as a whole. */
export interface YamlDiagnostic {
  readonly text: string
  readonly range?: Range
  /** Whether the message quotes part of the file, which may be a secret. */
  readonly quotesSource?: boolean
  /** Whether the message is about a value, and so is prefixed with the setting's key. */
  readonly isAboutValue?: boolean
}

/** Converts a JSON value to a tree. Its nodes have empty ranges. */
export function jsonToTree(value: unknown): YamlNode {
  const key = { start: 0, end: 0 }
  if (value === null || value === undefined) return { kind: 'null', start: 0, end: 0 }
  if (Array.isArray(value)) return { kind: 'list', items: value.map(jsonToTree), start: 0, end: 0 }
  if (typeof value !== 'object') {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    return { kind: 'text', text, start: 0, end: 0 }
  }
  const entries = Object.entries(value).map(([name, item]) => ({
    name,
    key,
    value: jsonToTree(item),
  }))
  return { kind: 'map', entries, start: 0, end: 0 }
}

/**
 * Maximum number of values that YAML aliases may expand to. Protects against the billion laughs
 * attack; real files stay far below it.
 */
const ALIAS_EXPANSION_MAX = 20_000
const TAGS = new Set(['str', 'int', 'float', 'bool', 'null', 'map', 'seq'])

interface AnchorEntry {
  /**
   * The anchored node. Undefined while the node is still being built, so an alias that finds it
   * undefined is circular.
   */
  built?: YamlNode
  count: number
}

/** Builds the tree for a syntactically valid document. */
export class YamlTree {
  readonly problems: YamlDiagnostic[] = []
  /** False if part of the document could not be built, leaving its settings unknown. */
  complete = true
  readonly root: YamlNode
  /** The most recent node for each YAML anchor. Aliases reuse the node instead of copying it. */
  private readonly anchors = new Map<string, AnchorEntry>()
  /** The number of values so far, including those that aliases expand to. */
  private valueCount = 0
  private aliasedCount = 0

  constructor(document: Document) {
    this.root = this.build(document.contents)
  }

  private build(node: Node | null): YamlNode {
    const range = getRange(node)
    if (node === null) return { kind: 'null', blank: 'nothing', ...range }
    if (isAlias(node)) return this.resolveAlias(node, range)
    this.checkTag(node, range)
    const anchorEntry: AnchorEntry = { count: 0 }
    if (node.anchor !== undefined) this.anchors.set(node.anchor, anchorEntry)
    const countBefore = this.valueCount++
    anchorEntry.built = this.buildContent(node, range)
    anchorEntry.count = this.valueCount - countBefore
    return anchorEntry.built
  }

  private buildContent(node: Node, range: Range): YamlNode {
    if (isScalar(node)) return buildScalar(node, range)
    return isSeq(node)
      ? { kind: 'list', items: node.items.map((item) => this.build(item as Node)), ...range }
      : { kind: 'map', entries: isMap(node) ? this.buildEntries(node.items) : [], ...range }
  }

  private buildEntries(pairs: readonly Pair[]): YamlEntry[] {
    const explicitEntries: YamlEntry[] = []
    const inheritedEntries: YamlEntry[] = []
    const names = new Set<string>()
    for (const pair of pairs) {
      const key = getRange(pair.key as Node | null)
      if (isScalar(pair.key) && pair.key.anchor !== undefined) this.build(pair.key)
      const value = this.build(pair.value as Node | null)
      const name = isScalar(pair.key) ? (pair.key.source ?? '') : ''
      if (name === '<<') inheritedEntries.push(...this.mergedEntries(value, key))
      else if (name === '')
        this.problems.push({ text: 'a key must be a non-empty string', range: key })
      else if (names.has(name)) {
        this.problems.push({ text: `duplicate key "${name}"`, range: key })
      } else {
        names.add(name)
        explicitEntries.push({ name, key, value })
      }
    }
    return [
      ...explicitEntries,
      ...inheritedEntries.filter(({ name }) => !names.has(name) && names.add(name)),
    ]
  }

  /** Returns the entries merged in by `<<: *defaults`. The section's own keys take precedence. */
  private mergedEntries(value: YamlNode, key: Range): readonly YamlEntry[] {
    if (value.kind === 'map') return value.entries
    if (value.kind === 'list') return value.items.flatMap((item) => this.mergedEntries(item, key))
    this.markIncomplete('the merge key << must refer to a section, as in <<: *name', key)
    return []
  }

  private resolveAlias({ source: name }: Alias, range: Range): YamlNode {
    const anchorEntry = this.anchors.get(name)
    if (anchorEntry?.built === undefined) {
      this.complete = false
      const text =
        anchorEntry === undefined ? describeMissingAnchor(name) : `alias *${name} contains itself`
      this.problems.push({ text, range, quotesSource: true, isAboutValue: name.startsWith('.') })
    } else if (this.checkAliasExpansionLimit(anchorEntry.count)) return anchorEntry.built
    return { kind: 'null', ...range }
  }

  private checkTag(node: Node, range: Range): void {
    const tag = 'tag' in node && typeof node.tag === 'string' ? node.tag : undefined
    if (tag === undefined || TAGS.has(tag.replace('tag:yaml.org,2002:', ''))) return
    const displayTag = tag.replace('tag:yaml.org,2002:', '!!')
    this.problems.push({
      text: `YAML tag ${displayTag} is not supported`,
      range,
      quotesSource: true,
    })
  }

  private checkAliasExpansionLimit(valueCount: number): boolean {
    if (this.aliasedCount >= ALIAS_EXPANSION_MAX) return false
    this.valueCount += valueCount
    this.aliasedCount += valueCount
    if (this.aliasedCount < ALIAS_EXPANSION_MAX) return true
    this.markIncomplete(`the file's aliases expand to more than ${ALIAS_EXPANSION_MAX} values`)
    return false
  }

  private markIncomplete(text: string, range?: Range): void {
    this.complete = false
    this.problems.push(range === undefined ? { text } : { text, range })
  }
}

function describeMissingAnchor(name: string): string {
  return name.startsWith('.')
    ? `YAML reads * as an alias; write the wildcard in quotes: "*${name}"`
    : `alias *${name} has no preceding anchor &${name}`
}

/**
 * Converts a YAML scalar to a tree node. Plain scalars keep their source text, so `0123` and
 * `1_000` are not parsed as numbers here.
 */
function buildScalar(node: Scalar, range: Range): YamlNode {
  const { value, source = '', type } = node
  const blankReason = source === '' ? getBlankReason(node) : undefined
  if (value === null) return { kind: 'null', blank: blankReason, ...range }
  const text = typeof value === 'string' ? value : source
  return { kind: 'text', text, isPlain: type === 'PLAIN', blank: blankReason, ...range }
}

function getBlankReason({ type, anchor, comment }: Scalar): BlankReason | undefined {
  if (type === 'QUOTE_DOUBLE' || type === 'QUOTE_SINGLE') return undefined
  if (type === 'BLOCK_LITERAL' || type === 'BLOCK_FOLDED') return 'nothing'
  if (anchor !== undefined) return '&'
  return /^\S/.test(comment ?? '') ? '#' : 'nothing'
}

function getRange(node: Node | null): Range {
  const [start, end] = node?.range ?? [0, 0]
  return { start, end }
}
