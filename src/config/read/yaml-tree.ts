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
 * A YAML document as a tree for the configuration: aliases and merge keys are resolved, each scalar
 * is its written text, and each node has its range in the file.
 */
export type YamlNode = YamlText | YamlNull | YamlList | YamlMap

export interface YamlText extends Range {
  readonly kind: 'text'
  readonly text: string
}

/** An empty value, `null` or `~`: the setting keeps its default. */
export interface YamlNull extends Range {
  readonly kind: 'null'
  /** It is written as `&name`, which may be meant as a text. */
  readonly hasAnchor?: boolean
}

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

/** A message about a range of the document, or about all of it. */
export interface YamlDiagnostic {
  readonly text: string
  readonly range?: Range
}

/** The tree of a value of JSON, which has no place in a file. */
export function treeOf(value: unknown): YamlNode {
  const key = { start: 0, end: 0 }
  if (value === null || value === undefined) return { kind: 'null', start: 0, end: 0 }
  if (Array.isArray(value)) return { kind: 'list', items: value.map(treeOf), start: 0, end: 0 }
  if (typeof value !== 'object') {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    return { kind: 'text', text, start: 0, end: 0 }
  }
  const entries = Object.entries(value).map(([name, item]) => ({ name, key, value: treeOf(item) }))
  return { kind: 'map', entries, start: 0, end: 0 }
}

/** The most values that aliases may add. Real files stay far below; an alias bomb exceeds it. */
const ALIASED_MAX = 20_000
const TAGS = new Set(['str', 'int', 'float', 'bool', 'null', 'map', 'seq'])

/** Builds the tree of a document that has no syntax errors. */
export class YamlTree {
  readonly problems: YamlDiagnostic[] = []
  /** False when a part of the document could not be built, so that its settings are unknown. */
  complete = true
  readonly root: YamlNode
  private readonly document: Document
  private readonly open = new Set<Node>()
  /** The depth of aliases around the present node. */
  private aliasDepth = 0
  private aliasedCount = 0

  constructor(document: Document) {
    this.document = document
    this.root = this.build(document.contents)
  }

  private build(node: Node | null): YamlNode {
    const range = rangeOf(node)
    if (node === null || !this.withinLimit()) return { kind: 'null', ...range }
    if (isAlias(node)) return this.target(node, range)
    this.checkTag(node, range)
    if (isScalar(node)) return scalar(node, range)
    this.open.add(node)
    const built: YamlNode = isSeq(node)
      ? { kind: 'list', items: node.items.map((item) => this.build(item as Node)), ...range }
      : { kind: 'map', entries: isMap(node) ? this.entries(node.items) : [], ...range }
    this.open.delete(node)
    return built
  }

  private entries(pairs: readonly Pair[]): YamlEntry[] {
    const own: YamlEntry[] = []
    const merged: YamlEntry[] = []
    const names = new Set<string>()
    for (const pair of pairs) {
      const key = rangeOf(pair.key as Node | null)
      const value = this.build(pair.value as Node | null)
      const name = isScalar(pair.key) ? (pair.key.source ?? '') : ''
      if (name === '<<') merged.push(...this.mergedEntries(value, key))
      else if (name === '') this.problems.push({ text: 'a key must be a name', range: key })
      else if (names.has(name)) {
        this.problems.push({ text: `key "${name}" is written twice`, range: key })
      } else {
        names.add(name)
        own.push({ name, key, value })
      }
    }
    return [...own, ...merged.filter(({ name }) => !names.has(name) && names.add(name))]
  }

  /** `<<: *defaults`: the entries of the merged section; this section's own keys win. */
  private mergedEntries(value: YamlNode, key: Range): readonly YamlEntry[] {
    if (value.kind === 'map') return value.entries
    if (value.kind === 'list') return value.items.flatMap((item) => this.mergedEntries(item, key))
    this.giveUp('<< must name a section, as in <<: *name', key)
    return []
  }

  private target(alias: Alias, range: Range): YamlNode {
    const target = alias.resolve(this.document)
    if (target !== undefined && !this.open.has(target)) {
      this.aliasDepth += 1
      const built = this.build(target)
      this.aliasDepth -= 1
      return built
    }
    const text =
      target === undefined
        ? `alias *${alias.source} has no anchor &${alias.source} before it`
        : `alias *${alias.source} contains itself`
    this.giveUp(text, range)
    return { kind: 'null', ...range }
  }

  private checkTag(node: Node, range: Range): void {
    const tag = 'tag' in node && typeof node.tag === 'string' ? node.tag : undefined
    if (tag === undefined || TAGS.has(tag.replace('tag:yaml.org,2002:', ''))) return
    const written = tag.replace('tag:yaml.org,2002:', '!!')
    this.problems.push({ text: `tag ${written} has no meaning here`, range })
  }

  private withinLimit(): boolean {
    if (this.aliasDepth === 0) return true
    this.aliasedCount += 1
    if (this.aliasedCount === ALIASED_MAX) {
      this.giveUp(`the file's aliases expand to more than ${ALIASED_MAX} values`)
    }
    return this.aliasedCount < ALIASED_MAX
  }

  private giveUp(text: string, range?: Range): void {
    this.complete = false
    this.problems.push(range === undefined ? { text } : { text, range })
  }
}

/** Plain scalars keep their text: `0123` and `1_000` are not parsed as numbers here. */
function scalar({ value, source = '', anchor }: Scalar, range: Range): YamlNode {
  if (value === null)
    return { kind: 'null', hasAnchor: anchor !== undefined && source === '', ...range }
  return { kind: 'text', text: typeof value === 'string' ? value : source, ...range }
}

function rangeOf(node: Node | null): Range {
  const [start, end] = node?.range ?? [0, 0]
  return { start, end }
}
