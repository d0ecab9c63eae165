import { type Environment, expandEnv } from '../../config/read/expand-env.ts'
import { normalizeLineEndings, parseYaml } from '../../config/read/parse-yaml.ts'
import type { YamlNode } from '../../config/read/yaml-tree.ts'
import { FileWatch } from '../../config/reload/file-watch.ts'
import { readText } from '../../config/schema/read-text.ts'
import type { Logger } from '../../log/logger.ts'
import { validateEndpointId } from '../../net/endpoint-id.ts'
import { validateAllowEntry } from '../../net/limits/allow-list.ts'
import type { EndpointAllowlist } from './allow-limits.ts'

export interface AllowLimitFileOptions {
  readonly path: string
  /** The environment for expanding variables. Undefined if expansion is disabled. */
  readonly env: Environment | undefined
  readonly logger: Logger
  readonly onLoaded: (allowlists: readonly EndpointAllowlist[]) => void
}

/**
 * Reads `allow_limit_file`. Unlike a configuration file, it applies even if some entries are
 * invalid, so that a typo in one entry cannot keep another target reachable.
 */
export class AllowLimitFile {
  private readonly options: AllowLimitFileOptions

  constructor(options: AllowLimitFileOptions) {
    this.options = options
  }

  /** Loads the file now, and after each change until the process exits. */
  watch(): void {
    new FileWatch(() => this.load()).watch([this.options.path])
    this.load()
  }

  load(): void {
    const { path: file, logger, onLoaded } = this.options
    const listeners = readListeners(file)
    if (typeof listeners === 'string') {
      const message = 'allow limit not loaded; the previous limit, if any, stays in effect'
      return logger.warn(message, { file, reason: listeners })
    }
    onLoaded(listeners.flatMap((listener) => this.parseListener(listener)))
    logger.info('allow limit loaded', { file })
  }

  private parseListener(listener: YamlNode): EndpointAllowlist[] {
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
    const { env } = this.options
    if (env === undefined) return { text }
    const expansion = expandEnv(text, env)
    if ('refused' in expansion || expansion.missing === undefined) return expansion
    return { refused: `the variable ${expansion.missing} is empty or not set` }
  }

  private skip(entry: string, reason: string): [] {
    const { path: file, logger } = this.options
    logger.error('invalid allow limit entry; it permits nothing', { file, entry, reason })
    return []
  }
}

/** Returns the items of `listeners`, or the reason that the file is unusable. */
function readListeners(path: string): readonly YamlNode[] | string {
  const content = readText(path)
  if ('refused' in content) return `the file ${content.refused}`
  const { root, problems } = parseYaml(normalizeLineEndings(content.text))
  if (problems[0] !== undefined) return problems[0].text
  const listeners = getProperty(root, 'listeners')
  if (listeners?.kind === 'null') return []
  return listeners?.kind === 'list' ? listeners.items : '"listeners" must be a list'
}

function getProperty(node: YamlNode | undefined, key: string): YamlNode | undefined {
  return node?.kind === 'map' ? node.entries.find(({ name }) => name === key)?.value : undefined
}
