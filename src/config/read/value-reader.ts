import { maskUrls } from '../../std/mask-url.ts'
import { type Environment, expandEnv, unexpanded } from './expand-env.ts'
import type { EmptyValues } from './empty-values.ts'
import type { Field } from '../schema/field.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import type { FlagText } from './flags.ts'
import { nearest } from '../diagnostics/nearest.ts'
import type { List } from '../schema/section.ts'
import {
  nameOf,
  originOfKey,
  reportMissing,
  reportShape,
  type SettingPath,
} from './setting-path.ts'
import { pastedIn } from './pasted-text.ts'
import type { YamlNode, YamlText } from './yaml-tree.ts'

/** An unparsed value and its origin. */
interface Written {
  readonly text: string
  /** Set if variables were not expanded: the `allowed` hint to show if the value contains one. */
  readonly literal?: string | undefined
  readonly origin: Origin
}

interface ReaderOptions {
  readonly env: Environment | undefined
  readonly readsFiles: boolean
  readonly empties: EmptyValues
}

/** Resolves one setting's value from flags, the file and the default. */
export class ValueReader {
  private readonly diagnostics: Diagnostics
  /** Only set if variable expansion is enabled. */
  private readonly env: Environment | undefined
  private readonly readsFiles: boolean
  private readonly empties: EmptyValues

  constructor(diagnostics: Diagnostics, { env, readsFiles, empties }: ReaderOptions) {
    this.readsFiles = readsFiles
    this.diagnostics = diagnostics
    this.env = env
    this.empties = empties
  }

  /** Resolves a scalar field. The last flag wins, but the file's value is still validated. */
  field(field: Field<unknown>, settingPath: SettingPath, flags: readonly FlagText[]): unknown {
    const { node } = settingPath
    if (this.empties.refusesFlags(field, settingPath, flags)) return field.initial
    const before = this.diagnostics.list.length
    const texts: Written[] = flags.map(({ written, text }) => ({
      text,
      literal: LITERAL_FLAG,
      origin: { flag: written },
    }))
    if (node?.kind === 'text') texts.unshift(...this.expanded(field, settingPath, node))
    else if (node !== undefined && node.kind !== 'null') {
      const { allowed, secret = false } = field
      reportShape(this.diagnostics, settingPath, { shape: 'a single value', allowed, secret })
      return field.initial
    }
    if (flags.length === 0 && this.diagnostics.list.length === before) {
      if (this.empties.refusesNode(field, settingPath)) return field.initial
      // `${VAR:}` may have expanded to nothing.
      const isLost = node !== undefined && texts.every(({ text }) => text.trim() === '')
      if (isLost && this.empties.of(field, settingPath) === 'refused') {
        this.empties.refuse(field, settingPath)
        return field.initial
      }
    }
    if (texts.length > 0)
      return texts.map((written) => this.parse(field, settingPath, written)).at(-1)
    if (field.options.required === true && field.isEmpty(field.initial)) {
      reportMissing(this.diagnostics, settingPath)
    }
    return field.initial
  }

  /** Resolves a list. Repeated flags accumulate, and replace the file's values. */
  list(list: List<unknown>, settingPath: SettingPath, flags: readonly FlagText[]): unknown {
    if (this.empties.refusesFlags(list, settingPath, flags)) return list.initial
    if (flags.length === 0 && this.empties.refusesNode(list, settingPath)) return list.initial
    const before = this.diagnostics.list.length
    const fromFile = this.fileTexts(list, settingPath)
    if (flags.length === 0 && this.diagnostics.list.length === before && !fromFile?.length) {
      this.checkLostMembers(list, settingPath)
    }
    const fromFlags = flags.flatMap(({ written, text }) =>
      list.isPairs
        ? { text, origin: { flag: written }, literal: LITERAL_FLAG }
        : splitList(list, { text, origin: { flag: written }, literal: LITERAL_FLAG }),
    )
    const fileValues = fromFile?.map((written) => this.parse(list.of, settingPath, written))
    const flagValues = fromFlags.map((written) => this.parse(list.of, settingPath, written))
    const values = flags.length > 0 ? flagValues : (fileValues ?? list.initial)
    const refused = list.options.check?.(values)
    if (refused !== undefined)
      this.diagnostics.report(settingPath.path, refused, originOfKey(settingPath))
    if (list.options.required === true && values.length === 0)
      reportMissing(this.diagnostics, settingPath)
    return values
  }

  /**
   * Reports a list that resolved to empty, as `[null]` and `["${VAR:}"]` do, if its policy forbids
   * that.
   */
  private checkLostMembers(list: List<unknown>, settingPath: SettingPath): void {
    const { node } = settingPath
    const ifEmpty = this.empties.of(list, settingPath)
    if (node === undefined || ifEmpty === 'harmless') return
    const hadMembers = node.kind === 'list' && node.items.length > 0
    if (ifEmpty === 'refused' || hadMembers) this.empties.refuse(list, settingPath)
  }

  /** Returns the list's raw items from the file, or undefined if the file does not set it. */
  private fileTexts(list: List<unknown>, settingPath: SettingPath): Written[] | undefined {
    const { isPairs } = list
    const of = memberOf(list)
    const { node } = settingPath
    const { allowed, secret = false } = of
    if (node === undefined || node.kind === 'null') return undefined
    if (isPairs) return this.pairTexts(list, settingPath, node)
    if (node.kind === 'text') {
      const [written] = this.expanded(of, settingPath, node)
      return written === undefined ? undefined : splitList(list, written)
    }
    if (node.kind === 'map') {
      reportShape(this.diagnostics, settingPath, { shape: 'a list', allowed: LIST_SYNTAX, secret })
      return undefined
    }
    return node.items.flatMap((item) => {
      const here = { ...settingPath, node: item }
      if (this.empties.refusesNode(of, here) || item.kind === 'null') return []
      if (item.kind === 'text') return this.expanded(of, here, item)
      reportShape(this.diagnostics, here, { shape: 'a list of single values', allowed, secret })
      return []
    })
  }

  /** Returns a `name: value` string for each entry of a map or item of a list. */
  private pairTexts(list: List<unknown>, settingPath: SettingPath, node: YamlNode): Written[] {
    const { hasLists } = list
    const of = memberOf(list)
    if (node.kind === 'null') return []
    if (node.kind === 'text') return this.expanded(of, { ...settingPath, node }, node)
    if (node.kind === 'list') {
      return node.items.flatMap((item) =>
        this.empties.refusesNode(of, { ...settingPath, node: item })
          ? []
          : this.pairTexts(list, settingPath, item),
      )
    }
    return node.entries.flatMap(({ name, value }) => {
      const here = { ...settingPath, node: value }
      if (hasLists) {
        const values =
          value.kind === 'text'
            ? this.expanded(of, here, value)
            : this.fileTexts({ ...list, isPairs: false }, here)
        // Report a name with no values left, rather than silently dropping it.
        const kept = (values ?? []).filter(({ text }) => text.trim() !== '')
        if (kept.length === 0) {
          this.diagnostics.report(
            settingPath.path,
            `${name} has no value`,
            originOfKey(settingPath),
          )
        }
        return kept.map((each) => paired(name, each))
      }
      if (value.kind === 'text') {
        const [written] = this.expanded(of, here, value)
        return written === undefined ? [] : paired(name, written)
      }
      const { allowed, secret = false } = of
      reportShape(this.diagnostics, here, { shape: 'a single value', allowed, secret })
      return []
    })
  }

  /** Expands the variables in a value. Returns an empty array if it expands to nothing. */
  private expanded(field: Field<unknown>, settingPath: SettingPath, node: YamlText): Written[] {
    // URLs in source lines are always masked, but a field may mask more than that.
    const isSecret =
      field.secret === true || (field.mask ?? maskUrls)(node.text) !== maskUrls(node.text)
    const origin = { range: node, hide: isSecret ? 'value' : 'nothing' } as const
    const refuse = (sentence: string, allowed?: string): Written[] => {
      const { path } = settingPath
      this.diagnostics.report(path, `${nameOf(settingPath)} ${sentence}`, origin, { allowed })
      return []
    }
    const pasted = field.secret === true || node.isPlain !== true ? undefined : pastedIn(node.text)
    if (pasted !== undefined) return refuse(pasted)
    if (this.env === undefined) return [{ text: node.text, origin, literal: LITERAL_FILE }]
    const expansion = expandEnv(node.text, this.env)
    if ('refused' in expansion) return refuse(expansion.refused, VARIABLE_SYNTAX)
    const { text, missing } = expansion
    const isEmpty = text.trim() === ''
    const ifEmpty = this.empties.of(field, settingPath)
    const needsAny = field.file === true || ifEmpty !== 'harmless'
    if (
      missing !== undefined &&
      field.options.mayBeWiped !== true &&
      (needsEachVariable(field, text) || (needsAny && /^[\s,]*$/.test(text)))
    ) {
      const [state, remedy] = isEmpty ? EMPTY : INCOMPLETE
      const isOptional = !isEmpty || ifEmpty !== 'refused'
      return refuse(
        `is ${state}, because the variable ${missing} is empty or not set`,
        `a value in ${missing}${isOptional ? `; or \${${missing}:} ${remedy}` : ''}`,
      )
    }
    return text !== '' || node.text === '' ? [{ text, origin }] : []
  }

  private parse(
    field: Field<unknown>,
    settingPath: SettingPath,
    { text, origin, literal }: Written,
  ): unknown {
    const variable = literal === undefined ? undefined : secretVariable(field, text)
    if (variable !== undefined) {
      const sentence = `${nameOf(settingPath)} has ${variable}, which was not replaced`
      this.diagnostics.report(settingPath.path, sentence, origin, { allowed: literal })
      return field.initial
    }
    const isLost = field.options.ifEmpty === 'refused' && text === '' && !settingPath.isPrinted
    const parsed = isLost
      ? { refused: `${nameOf(settingPath)} has an empty member` }
      : field.parse(text, nameOf(settingPath))
    const refused = 'refused' in parsed ? parsed.refused : this.fileMistake(field, parsed.value)
    if (refused === undefined && 'value' in parsed) {
      const advice = field.advise?.(text)
      const name = nameOf(settingPath)
      if (advice !== undefined) this.diagnostics.warn(settingPath.path, `${name} ${advice}`, origin)
      return parsed.value
    }
    const found = field.secret === true ? undefined : quoted((field.mask ?? maskUrls)(text))
    const { allowed, choices = [] } = field
    const suggestion = nearest(text, choices)
    const details = { found, allowed, suggestion }
    this.diagnostics.report(settingPath.path, refused as string, origin, details)
    return field.initial
  }

  private fileMistake({ options }: Field<unknown>, value: unknown): string | undefined {
    return this.readsFiles ? options.checkFile?.(value) : undefined
  }
}

/** Describes list syntax in error messages. */
export const LIST_SYNTAX = 'items that begin with "- "'

const EMPTY = ['empty', 'to run without this setting'] as const
const INCOMPLETE = ['incomplete', 'if it may be empty; $$ stands for a single $'] as const

const VARIABLE_SYNTAX =
  '${VARIABLE}, ${VARIABLE:-default} or ${VARIABLE:?message}; $$ stands for a single $'

/**
 * Whether the value becomes unsafe if any of its variables is empty. The rest of a secret is known
 * to anyone who can read the file, `${VAR}*` would match everything, `/api/${VAR}` would cover more
 * paths, and `${VAR}:8002` would bind all interfaces.
 */
function needsEachVariable({ secret, type, options }: Field<unknown>, rest: string): boolean {
  if (secret === true || rest.includes('*') || options.ifEmpty === 'refused') return true
  return options.ifEmpty === 'deliberate' && type === 'address'
}

/**
 * Returns the list's item field with the list's `ifEmpty` policy applied, so that items cannot be
 * dropped by accident.
 */
function memberOf({ of, options }: List<unknown>): Field<unknown> {
  const { ifEmpty = 'harmless' } = options
  if (ifEmpty === 'harmless' || of.options.ifEmpty === 'refused') return of
  return { ...of, options: { ...of.options, ifEmpty } }
}

/** The `allowed` hints for a secret with an unexpanded variable, in a file and in a flag. */
const LITERAL_FILE = 'the secret itself; or ${VARIABLE} and the flag --config.expand-env'
const LITERAL_FLAG = 'the secret itself; let the shell replace variables of flags'

/** Finds an unexpanded variable in a secret, or in the password of a URL. */
function secretVariable(field: Field<unknown>, text: string): string | undefined {
  if (field.secret === true) return unexpanded(text)
  const [, password = ''] = /\/\/[^\s/@:]*:([^\s/@]*\$\{[^@]*)@/.exec(text) ?? []
  return field.type === 'url' ? unexpanded(password) : undefined
}

/**
 * Splits a comma-separated list. Empty items are dropped, unless the policy forbids them, in which
 * case `parse` rejects them.
 */
function splitList({ of }: List<unknown>, written: Written): Written[] {
  const parts = written.text.split(',').map((part) => part.trim())
  const keepsEmpty = of.options.ifEmpty === 'refused' && parts.some((part) => part !== '')
  const { origin, literal } = written
  return parts
    .filter((text) => keepsEmpty || text !== '')
    .map((text) => ({ text, origin, literal }))
}

const FOUND_MAX = 60

function quoted(shown: string): string {
  return JSON.stringify(shown.length > FOUND_MAX ? `${shown.slice(0, FOUND_MAX)}…` : shown)
}

function paired(name: string, value: Written): Written {
  return { ...value, text: `${name}: ${value.text}` }
}
