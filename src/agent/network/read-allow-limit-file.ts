import { type Environment, expandEnv } from '#io/config/read/expand-env.ts'
import { normalizeLineEndings, parseYaml } from '#io/config/read/parse-yaml.ts'
import type { YamlNode } from '#io/config/read/yaml-tree.ts'
import { type FileError, readText } from '#io/config/schema/read-text.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'
import { validateAllowEntry } from '#io/net/limits/allow-list.ts'

export interface EndpointAllowlist {
  readonly endpointId: string
  readonly allow: readonly string[]
}

/** An entry that permits nothing, because it is invalid. */
interface InvalidEntry {
  readonly entry: string
  readonly reason: string
}

interface AllowLimitContent {
  readonly allowlists: readonly EndpointAllowlist[]
  readonly invalidEntries: readonly InvalidEntry[]
}

/**
 * Reads `allow_limit_file`. Unlike a configuration file, it is usable even if some entries are
 * invalid, so that a typo in one entry cannot keep another target reachable. `env` expands
 * variables, if given.
 */
export function readAllowLimitFile(
  path: string,
  env: Environment | undefined,
): AllowLimitContent | FileError {
  const content = readText(path)
  if ('refused' in content) return content
  const { root, problems } = parseYaml(normalizeLineEndings(content.text))
  if (problems[0] !== undefined) return { refused: `is not valid YAML: ${problems[0].text}` }
  const listeners = getProperty(root, 'listeners')
  if (listeners?.kind === 'null') return { allowlists: [], invalidEntries: [] }
  if (listeners?.kind !== 'list') return { refused: 'must have a "listeners" list' }
  const parser = new ListenerParser(env)
  const allowlists = listeners.items.flatMap((listener) => parser.parse(listener))
  return { allowlists, invalidEntries: parser.invalidEntries }
}

class ListenerParser {
  readonly invalidEntries: InvalidEntry[] = []
  private readonly env: Environment | undefined

  constructor(env: Environment | undefined) {
    this.env = env
  }

  parse(listener: YamlNode): EndpointAllowlist[] {
    const idNode = getProperty(listener, 'endpoint_id')
    const rawId = idNode?.kind === 'text' ? idNode.text : ''
    const id = this.expand(rawId)
    if ('refused' in id) return this.skip(rawId, id.refused)
    const error = id.text === '' ? 'missing endpoint_id' : validateEndpointId(id.text, '')
    if (error !== undefined) return this.skip(rawId, error)
    const allowNode = getProperty(listener, 'allow')
    if (allowNode === undefined) this.skip(rawId, 'missing allow')
    const allow = (allowNode?.kind === 'list' ? allowNode.items : [allowNode]).flatMap((item) => {
      if (item === undefined || item.kind === 'null') return []
      if (item.kind === 'text') return this.parseEntries(item.text)
      return this.skip(rawId, '"allow" must be a list of single values')
    })
    return [{ endpointId: id.text, allow }]
  }

  /** Returns the valid entries of a comma-separated string. */
  private parseEntries(text: string): string[] {
    const expansion = this.expand(text)
    if ('refused' in expansion) {
      // Split outside ${…}, so that an unset variable affects only its own entry.
      const parts = text.match(/(?:\$\{(?:\$\{[^}]*\}?|[^}])*\}?|[^,])+/g) ?? []
      if (parts.length <= 1) return this.skip(text, expansion.refused)
      return parts.flatMap((part) => this.parseEntries(part))
    }
    return expansion.text.split(',').flatMap((part) => {
      const entry = part.trim()
      if (entry === '') return []
      const error = validateAllowEntry(entry)
      return error === undefined ? entry : this.skip(entry, error)
    })
  }

  private expand(text: string): { readonly text: string } | { readonly refused: string } {
    const { env } = this
    if (env === undefined) return { text }
    const expansion = expandEnv(text, env)
    if ('refused' in expansion || expansion.missing === undefined) return expansion
    return { refused: `the variable ${expansion.missing} is empty or not set` }
  }

  private skip(entry: string, reason: string): [] {
    this.invalidEntries.push({ entry, reason })
    return []
  }
}

function getProperty(node: YamlNode | undefined, key: string): YamlNode | undefined {
  return node?.kind === 'map' ? node.entries.find(({ name }) => name === key)?.value : undefined
}
