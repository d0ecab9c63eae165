import { maskUrls } from '#std/mask-url.ts'
import { type Environment, expandEnv, findUnexpandedVariable } from './expand-env.ts'
import type { EmptyValueChecker } from './empty-values.ts'
import type { Field } from '../schema/field.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import type { FlagOccurrence } from './flags.ts'
import { findClosestMatch } from '../diagnostics/nearest.ts'
import type { List } from '../schema/section.ts'
import { truncate } from '#std/truncate.ts'
import {
  getDisplayName,
  getKeyOrigin,
  reportMissing,
  reportWrongShape,
  type SettingPath,
} from './setting-path.ts'
import { findPasteArtifact } from './pasted-text.ts'
import type { YamlNode, YamlText } from './yaml-tree.ts'

/** An unparsed value and its origin. */
interface RawValue {
  readonly text: string
  /**
   * The hint to show if the value contains an unexpanded variable. Only set if variable expansion
   * was not applied to the value.
   */
  readonly unexpandedHint?: string | undefined
  readonly origin: Origin
}

interface ReaderOptions {
  readonly env: Environment | undefined
  readonly readsFiles: boolean
  readonly emptyChecker: EmptyValueChecker
}

/** Resolves one setting's value from flags, the file and the default. */
export class ValueReader {
  private readonly diagnostics: Diagnostics
  /** The environment for expanding variables. Undefined if expansion is disabled. */
  private readonly env: Environment | undefined
  private readonly readsFiles: boolean
  private readonly emptyChecker: EmptyValueChecker

  constructor(diagnostics: Diagnostics, { env, readsFiles, emptyChecker }: ReaderOptions) {
    this.readsFiles = readsFiles
    this.diagnostics = diagnostics
    this.env = env
    this.emptyChecker = emptyChecker
  }

  /** Resolves a scalar field. The last flag wins, but the file's value is still validated. */
  readField(
    field: Field<unknown>,
    settingPath: SettingPath,
    flags: readonly FlagOccurrence[],
  ): unknown {
    const { node } = settingPath
    if (this.emptyChecker.rejectEmptyFlags(field, settingPath, flags)) return field.initial
    const errorCountBefore = this.diagnostics.list.length
    const rawValues: RawValue[] = flags.map(({ rawName: raw, text }) => ({
      text,
      unexpandedHint: UNEXPANDED_FLAG_HINT,
      origin: { flag: raw },
    }))
    if (node?.kind === 'text') rawValues.unshift(...this.expandValue(field, settingPath, node))
    else if (node !== undefined && node.kind !== 'null') {
      const { allowed, secret = false } = field
      reportWrongShape(this.diagnostics, settingPath, { shape: 'a single value', allowed, secret })
      return field.initial
    }
    if (flags.length === 0 && this.diagnostics.list.length === errorCountBefore) {
      if (this.emptyChecker.rejectEmptyNode(field, settingPath)) return field.initial
      // The value may be empty after expansion, because `${VAR:}` allows an unset variable.
      const isEmptyValue = node !== undefined && rawValues.every(({ text }) => text.trim() === '')
      if (isEmptyValue && this.emptyChecker.getPolicy(field, settingPath) === 'refused') {
        this.emptyChecker.reportEmpty(field, settingPath)
        return field.initial
      }
    }
    if (rawValues.length > 0)
      return rawValues.map((raw) => this.parse(field, settingPath, raw)).at(-1)
    if (field.options.required === true && field.isEmpty(field.initial)) {
      reportMissing(this.diagnostics, settingPath)
    }
    return field.initial
  }

  /** Resolves a list. Repeated flags accumulate, and replace the file's values. */
  readList(
    list: List<unknown>,
    settingPath: SettingPath,
    flags: readonly FlagOccurrence[],
  ): unknown {
    if (this.emptyChecker.rejectEmptyFlags(list, settingPath, flags)) return list.initial
    if (flags.length === 0 && this.emptyChecker.rejectEmptyNode(list, settingPath))
      return list.initial
    const errorCountBefore = this.diagnostics.list.length
    const rawFileItems = this.readListItems(list, settingPath)
    if (
      flags.length === 0 &&
      this.diagnostics.list.length === errorCountBefore &&
      !rawFileItems?.length
    ) {
      this.checkEmptyList(list, settingPath)
    }
    const rawFlagItems = flags.flatMap(({ rawName: raw, text }) =>
      list.isPairs
        ? { text, origin: { flag: raw }, unexpandedHint: UNEXPANDED_FLAG_HINT }
        : splitList(list, { text, origin: { flag: raw }, unexpandedHint: UNEXPANDED_FLAG_HINT }),
    )
    const fileValues = rawFileItems?.map((raw) => this.parse(list.of, settingPath, raw))
    const flagValues = rawFlagItems.map((raw) => this.parse(list.of, settingPath, raw))
    const values = flags.length > 0 ? flagValues : (fileValues ?? list.initial)
    const validationError = list.options.check?.(values)
    if (validationError !== undefined)
      this.diagnostics.report(settingPath.path, validationError, getKeyOrigin(settingPath))
    if (list.options.required === true && values.length === 0)
      reportMissing(this.diagnostics, settingPath)
    return values
  }

  /**
   * Applies the `ifEmpty` policy to a list that resolved to no items, such as `[null]` or
   * `["${VAR:}"]`.
   */
  private checkEmptyList(list: List<unknown>, settingPath: SettingPath): void {
    const { node } = settingPath
    const ifEmpty = this.emptyChecker.getPolicy(list, settingPath)
    if (node === undefined || ifEmpty === 'harmless') return
    const hadItems = node.kind === 'list' && node.items.length > 0
    if (ifEmpty === 'refused' || hadItems) this.emptyChecker.reportEmpty(list, settingPath)
  }

  /** Returns the list's raw items from the file, or undefined if the file does not set it. */
  private readListItems(list: List<unknown>, settingPath: SettingPath): RawValue[] | undefined {
    const { isPairs } = list
    const itemField = getItemField(list)
    const { node } = settingPath
    const { allowed, secret = false } = itemField
    if (node === undefined || node.kind === 'null') return undefined
    if (isPairs) return this.readPairs(list, settingPath, node)
    if (node.kind === 'text') {
      const [raw] = this.expandValue(itemField, settingPath, node)
      return raw === undefined ? undefined : splitList(list, raw)
    }
    if (node.kind === 'map') {
      reportWrongShape(this.diagnostics, settingPath, {
        shape: 'a list',
        allowed: LIST_SYNTAX,
        secret,
      })
      return undefined
    }
    return node.items.flatMap((item) => {
      const childPath = { ...settingPath, node: item }
      if (this.emptyChecker.rejectEmptyNode(itemField, childPath) || item.kind === 'null') return []
      if (item.kind === 'text') return this.expandValue(itemField, childPath, item)
      reportWrongShape(this.diagnostics, childPath, {
        shape: 'a list of single values',
        allowed,
        secret,
      })
      return []
    })
  }

  /** Returns a `name: value` string for each entry of a map or item of a list. */
  private readPairs(list: List<unknown>, settingPath: SettingPath, node: YamlNode): RawValue[] {
    const { hasLists } = list
    const itemField = getItemField(list)
    if (node.kind === 'null') return []
    if (node.kind === 'text') return this.expandValue(itemField, { ...settingPath, node }, node)
    if (node.kind === 'list') {
      return node.items.flatMap((item) =>
        this.emptyChecker.rejectEmptyNode(itemField, { ...settingPath, node: item })
          ? []
          : this.readPairs(list, settingPath, item),
      )
    }
    return node.entries.flatMap(({ name, value }) => {
      const childPath = { ...settingPath, node: value }
      if (hasLists) {
        const values =
          value.kind === 'text'
            ? this.expandValue(itemField, childPath, value)
            : this.readListItems({ ...list, isPairs: false }, childPath)
        // Report a key whose list of values is empty, rather than silently dropping it.
        const nonEmptyValues = (values ?? []).filter(({ text }) => text.trim() !== '')
        if (nonEmptyValues.length === 0) {
          this.diagnostics.report(
            settingPath.path,
            `${name} has no value`,
            getKeyOrigin(settingPath),
          )
        }
        return nonEmptyValues.map((rawValue) => toPair(name, rawValue))
      }
      if (value.kind === 'text') {
        const [raw] = this.expandValue(itemField, childPath, value)
        return raw === undefined ? [] : toPair(name, raw)
      }
      const { allowed, secret = false } = itemField
      reportWrongShape(this.diagnostics, childPath, { shape: 'a single value', allowed, secret })
      return []
    })
  }

  /** Expands the variables in a value. Returns an empty array if it expands to nothing. */
  private expandValue(field: Field<unknown>, settingPath: SettingPath, node: YamlText): RawValue[] {
    // Error messages quote the source line with secrets in URLs masked. If the field's own mask
    // gives a different result, URL masking is not enough, so hide the whole value.
    const isSecret =
      field.secret === true || (field.mask ?? maskUrls)(node.text) !== maskUrls(node.text)
    const origin = { range: node, hide: isSecret ? 'value' : 'nothing' } as const
    const reject = (message: string, allowed?: string): RawValue[] => {
      const { path } = settingPath
      this.diagnostics.report(path, `${getDisplayName(settingPath)} ${message}`, origin, {
        allowed,
      })
      return []
    }
    const pasteError =
      field.secret === true || node.isPlain !== true ? undefined : findPasteArtifact(node.text)
    if (pasteError !== undefined) return reject(pasteError)
    if (this.env === undefined)
      return [{ text: node.text, origin, unexpandedHint: UNEXPANDED_FILE_HINT }]
    const expansion = expandEnv(node.text, this.env)
    if ('refused' in expansion) return reject(expansion.refused, VARIABLE_SYNTAX)
    const { text, missing: missingVariable } = expansion
    const isEmpty = text.trim() === ''
    const ifEmpty = this.emptyChecker.getPolicy(field, settingPath)
    const mustNotBeEmpty = field.file === true || ifEmpty !== 'harmless'
    if (
      missingVariable !== undefined &&
      field.options.mayBeErased !== true &&
      (requiresAllVariables(field, text) || (mustNotBeEmpty && /^[\s,]*$/.test(text)))
    ) {
      const [state, hint] = isEmpty ? EMPTY_WORDING : INCOMPLETE_WORDING
      const allowsEmptyVariable = !isEmpty || ifEmpty !== 'refused'
      return reject(
        `is ${state}, because the variable ${missingVariable} is empty or not set`,
        'a non-empty value in ' +
          `${missingVariable}${allowsEmptyVariable ? `; or \${${missingVariable}:} ${hint}` : ''}`,
      )
    }
    return text !== '' || node.text === '' ? [{ text, origin }] : []
  }

  private parse(
    field: Field<unknown>,
    settingPath: SettingPath,
    { text, origin, unexpandedHint }: RawValue,
  ): unknown {
    const variable = unexpandedHint === undefined ? undefined : findUnexpandedSecret(field, text)
    if (variable !== undefined) {
      const message = `${getDisplayName(settingPath)} has ${variable}, which was not replaced`
      this.diagnostics.report(settingPath.path, message, origin, { allowed: unexpandedHint })
      return field.initial
    }
    const isEmptyValue =
      field.options.ifEmpty === 'refused' && text === '' && !settingPath.isConfigCheckOutput
    const parseResult = isEmptyValue
      ? { refused: `${getDisplayName(settingPath)} has an empty member` }
      : field.parse(text, getDisplayName(settingPath))
    const validationError =
      'refused' in parseResult ? parseResult.refused : this.validateFile(field, parseResult.value)
    if (validationError === undefined && 'value' in parseResult) {
      const warning = field.getWarning?.(text)
      const name = getDisplayName(settingPath)
      if (warning !== undefined)
        this.diagnostics.warn(settingPath.path, `${name} ${warning}`, origin)
      return parseResult.value
    }
    const found = field.secret === true ? undefined : quoteTruncated((field.mask ?? maskUrls)(text))
    const { allowed, choices = [] } = field
    const suggestion = findClosestMatch(text, choices)
    const details = { found, allowed, suggestion }
    this.diagnostics.report(settingPath.path, validationError as string, origin, details)
    return field.initial
  }

  private validateFile({ options }: Field<unknown>, value: unknown): string | undefined {
    return this.readsFiles ? options.checkFile?.(value) : undefined
  }
}

/** Describes list syntax in error messages. */
export const LIST_SYNTAX = 'a YAML list, with each item starting with "- "'

const EMPTY_WORDING = ['empty', 'to run without this setting'] as const
const INCOMPLETE_WORDING = [
  'incomplete',
  'if the variable may be empty; write $$ for a literal $',
] as const

const VARIABLE_SYNTAX =
  '${VARIABLE}, ${VARIABLE:-default} or ${VARIABLE:?message}; write $$ for a literal $'

/**
 * Whether every variable in the value must be non-empty, because an empty one would be unsafe. A
 * secret would shrink to the part visible in the file, `${VAR}*` would match everything,
 * `/api/${VAR}` would cover more paths, and `${VAR}:8002` would bind all interfaces.
 */
function requiresAllVariables({ secret, type, options }: Field<unknown>, rest: string): boolean {
  if (secret === true || rest.includes('*') || options.ifEmpty === 'refused') return true
  return options.ifEmpty === 'deliberate' && type === 'address'
}

/**
 * Returns the list's item field with the list's `ifEmpty` policy applied, so that items cannot be
 * dropped by accident.
 */
function getItemField({ of: itemField, options }: List<unknown>): Field<unknown> {
  const { ifEmpty = 'harmless' } = options
  if (ifEmpty === 'harmless' || itemField.options.ifEmpty === 'refused') return itemField
  return { ...itemField, options: { ...itemField.options, ifEmpty } }
}

/** The `allowed` hints for a secret with an unexpanded variable, in a file and in a flag. */
const UNEXPANDED_FILE_HINT = 'the literal secret; or ${VARIABLE} together with --config.expand-env'
const UNEXPANDED_FLAG_HINT = 'the literal secret; variables in flags must be expanded by the shell'

/** Finds an unexpanded variable in a secret, or in the password of a URL. */
function findUnexpandedSecret(field: Field<unknown>, text: string): string | undefined {
  if (field.secret === true) return findUnexpandedVariable(text)
  const [, password = ''] = /\/\/[^\s/@:]*:([^\s/@]*\$\{[^@]*)@/.exec(text) ?? []
  return field.type === 'url' ? findUnexpandedVariable(password) : undefined
}

/**
 * Splits a comma-separated list. Empty items are normally dropped. If the field forbids empty
 * items, they are kept so that `parse` can report them as errors.
 */
function splitList({ of: itemField }: List<unknown>, raw: RawValue): RawValue[] {
  const parts = raw.text.split(',').map((part) => part.trim())
  const keepsEmpty = itemField.options.ifEmpty === 'refused' && parts.some((part) => part !== '')
  const { origin, unexpandedHint } = raw
  return parts
    .filter((text) => keepsEmpty || text !== '')
    .map((text) => ({ text, origin, unexpandedHint }))
}

const QUOTED_LENGTH_MAX = 60

function quoteTruncated(text: string): string {
  return JSON.stringify(truncate(text, QUOTED_LENGTH_MAX))
}

function toPair(name: string, value: RawValue): RawValue {
  return { ...value, text: `${name}: ${value.text}` }
}
