import { maskUrls } from '../../std/mask-url.ts'
import { type Environment, expandEnv, unexpanded } from './expand-env.ts'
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

/** A value's text and origin, before a field parses it. */
interface Written {
  readonly text: string
  /** The allowed values in messages where variables are not replaced; undefined where they are. */
  readonly literal?: string | undefined
  readonly origin: Origin
}

/** Resolves the value of one setting from flags, file and default. */
export class ValueReader {
  private readonly diagnostics: Diagnostics
  /** Set if variables in the file's values are expanded. */
  private readonly env: Environment | undefined
  private readonly readsFiles: boolean

  constructor(diagnostics: Diagnostics, env: Environment | undefined, readsFiles: boolean) {
    this.readsFiles = readsFiles
    this.diagnostics = diagnostics
    this.env = env
  }

  /** The last flag wins; the file's value is validated nevertheless. */
  field(field: Field<unknown>, settingPath: SettingPath, flags: readonly FlagText[]): unknown {
    const { node } = settingPath
    this.checkEmptyFlags(field, settingPath, flags)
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
    if (node !== undefined && flags.length === 0) this.checkBlank(field, settingPath, node)
    if (texts.length > 0)
      return texts.map((written) => this.parse(field, settingPath, written)).at(-1)
    if (field.options.required === true && field.isEmpty(field.initial)) {
      reportMissing(this.diagnostics, settingPath)
    }
    return field.initial
  }

  /** Values of repeated flags add up and replace the file's values. */
  list(list: List<unknown>, settingPath: SettingPath, flags: readonly FlagText[]): unknown {
    this.checkEmptyFlags(list, settingPath, flags)
    const fromFile = this.fileTexts(list, settingPath)
    const fromFlags = flags.flatMap(({ written, text }) =>
      list.isPairs
        ? { text, origin: { flag: written }, literal: LITERAL_FLAG }
        : splitList(text, { flag: written }, LITERAL_FLAG),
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

  /** A template leaves a blank when its variable is not set, and YAML swallows `&…` and `#…`. */
  private checkBlank(field: Field<unknown>, settingPath: SettingPath, node: YamlNode): void {
    const blank = node.kind === 'null' || node.kind === 'text' ? node.blank : undefined
    if (blank === undefined) return
    const isSwallowed = blank !== 'nothing' && field.secret === true
    if (!isSwallowed && field.options.restricts !== true) return
    const advice =
      blank === 'nothing'
        ? 'give a value, or write "" to run without it'
        : `a value that begins with ${blank} must be written in quotes`
    const sentence = `${nameOf(settingPath)} is empty: ${advice}`
    this.diagnostics.report(settingPath.path, sentence, originOfKey(settingPath))
  }

  /** A script passes an empty flag when its variable is not set. */
  private checkEmptyFlags(
    { options }: Field<unknown> | List<unknown>,
    settingPath: SettingPath,
    flags: readonly FlagText[],
  ): void {
    if (options.neverEmpty !== true && options.restricts !== true) return
    const effect = options.neverEmpty === true ? 'permit all' : 'run without it'
    for (const { written } of flags.filter(({ text }) => /^[\s,]*$/.test(text))) {
      const sentence = `${written} is empty; give a value, or leave the flag out to ${effect}`
      this.diagnostics.report(settingPath.path, sentence, { flag: written })
    }
  }

  /** Undefined when the file does not set the list. */
  private fileTexts(list: List<unknown>, settingPath: SettingPath): Written[] | undefined {
    const { of, isPairs } = list
    const { node } = settingPath
    const { allowed, secret = false } = of
    if (node === undefined || node.kind === 'null') return undefined
    if (isPairs) return this.pairTexts(list, settingPath, node)
    if (node.kind === 'text') {
      const [written] = this.expanded(of, settingPath, node)
      return written === undefined
        ? undefined
        : splitList(written.text, written.origin, written.literal)
    }
    if (node.kind === 'map') {
      reportShape(this.diagnostics, settingPath, { shape: 'a list', allowed: LIST_SYNTAX, secret })
      return undefined
    }
    return node.items.flatMap((item) => {
      const here = { ...settingPath, node: item }
      this.checkBlank(of, here, item)
      if (item.kind === 'null') return []
      if (item.kind === 'text') return this.expanded(of, here, item)
      reportShape(this.diagnostics, here, { shape: 'a list of single values', allowed, secret })
      return []
    })
  }

  /** `name: value` for each entry of a map, and for each item of a list. */
  private pairTexts(list: List<unknown>, settingPath: SettingPath, node: YamlNode): Written[] {
    const { of, hasLists } = list
    if (node.kind === 'null') return []
    if (node.kind === 'text') return this.expanded(of, { ...settingPath, node }, node)
    if (node.kind === 'list')
      return node.items.flatMap((item) => this.pairTexts(list, settingPath, item))
    return node.entries.flatMap(({ name, value }) => {
      const here = { ...settingPath, node: value }
      if (hasLists) {
        const values =
          value.kind === 'text'
            ? this.expanded(of, here, value)
            : this.fileTexts({ ...list, isPairs: false }, here)
        // A name that lost its values must not disappear with them.
        if (values === undefined || values.length === 0) {
          this.diagnostics.report(
            settingPath.path,
            `${name} has no value`,
            originOfKey(settingPath),
          )
        }
        return (values ?? []).map((each) => paired(name, each))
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

  /** The text with its variables expanded; empty list when it expands to nothing. */
  private expanded(field: Field<unknown>, settingPath: SettingPath, node: YamlText): Written[] {
    // Lines are shown with their URLs masked; a field may know of more.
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
    // The rest of a secret would be the secret, known to every reader of the file.
    if (missing !== undefined && (isEmpty ? protects(field) : field.secret === true)) {
      const [state, remedy] = isEmpty ? EMPTY : INCOMPLETE
      return refuse(
        `is ${state}, because the variable ${missing} is empty or not set`,
        `a value in ${missing}; or \${${missing}:} ${remedy}`,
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
    const parsed = field.parse(text, nameOf(settingPath))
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

/** The syntax of a list, for messages. */
export const LIST_SYNTAX = 'items that begin with "- "'

const EMPTY = ['empty', 'to run without this setting'] as const
const INCOMPLETE = ['incomplete', 'if it may be empty; $$ stands for a single $'] as const

const VARIABLE_SYNTAX =
  '${VARIABLE}, ${VARIABLE:-default} or ${VARIABLE:?message}; $$ stands for a single $'

/** Whether a port may be left without protection when the field is empty. */
function protects({ secret, file, options }: Field<unknown>): boolean {
  return secret === true || file === true || options.restricts === true
}

/** The allowed values of a secret in a file, and in a flag. */
const LITERAL_FILE = 'the secret itself; or ${VARIABLE} and the flag --config.expand-env'
const LITERAL_FLAG = 'the secret itself; let the shell replace variables of flags'

/** Passwords are secrets too, where a URL holds one. */
function secretVariable(field: Field<unknown>, text: string): string | undefined {
  if (field.secret === true) return unexpanded(text)
  const [, password = ''] = /\/\/[^\s/@:]*:([^\s/@]*\$\{[^@]*)@/.exec(text) ?? []
  return field.type === 'url' ? unexpanded(password) : undefined
}

function splitList(text: string, origin: Origin, literal: string | undefined): Written[] {
  const parts = text.split(',').map((part) => part.trim())
  return parts.filter((part) => part !== '').map((part) => ({ text: part, origin, literal }))
}

const FOUND_MAX = 60

function quoted(shown: string): string {
  return JSON.stringify(shown.length > FOUND_MAX ? `${shown.slice(0, FOUND_MAX)}…` : shown)
}

function paired(name: string, value: Written): Written {
  return { ...value, text: `${name}: ${value.text}` }
}
