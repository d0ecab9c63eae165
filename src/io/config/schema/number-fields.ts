import { formatDuration, parseDuration } from '#std/duration.ts'
import { formatByteSize, parseByteSize } from './byte-size.ts'
import {
  defineField,
  type Field,
  type FieldOptions,
  type JsonSchema,
  type FieldKind,
  type ParseResult,
} from './field.ts'

type NumberOptions = FieldOptions<number> & {
  readonly default?: number
  readonly min?: number
  readonly max?: number
}
type DurationOptions = FieldOptions<number> & {
  readonly default?: string
  readonly min?: string
  readonly max?: string
}
type BytesOptions = FieldOptions<number> & {
  readonly default?: string | number
  readonly min?: number
  readonly max?: number
}

/**
 * The longest allowed duration. This is just below Node's timer limit of 2^31 - 1 ms. A timer with
 * a longer delay would fire immediately.
 */
const TIMER_DURATION_MAX = '596h'
const NS_PER_MS = 1e6

/** Defines an integer setting. */
export function integer(options: NumberOptions): Field<number> {
  const { min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER } = options
  const kind: FieldKind<number> = {
    type: 'integer',
    allowed: `a whole number${describeRange(options)}`,
    range: describeRange(options),
    empty: 0,
    json: { type: 'integer', ...rangeKeywords(options) },
    parse(text, name) {
      const value = /^[+-]?\d[\d_]*$/.test(text) ? Number(text.replaceAll('_', '')) : Number.NaN
      if (!Number.isSafeInteger(value)) return { refused: `${name} is not a whole number` }
      return checkRange(value, name, { min, max, formatLimit: String })
    },
    format: (value) => value,
  }
  return defineField(kind, options)
}

/** Defines a floating-point setting. */
export function number(options: NumberOptions): Field<number> {
  const { min = -Number.MAX_VALUE, max = Number.MAX_VALUE } = options
  const decimalPattern = /^[+-]?(\d[\d_]*(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i
  const kind: FieldKind<number> = {
    type: 'number',
    allowed: `a number${describeRange(options)}`,
    range: describeRange(options),
    empty: 0,
    json: { type: 'number', ...rangeKeywords(options) },
    parse(text, name) {
      const value = decimalPattern.test(text) ? Number(text.replaceAll('_', '')) : Number.NaN
      if (!Number.isFinite(value)) return { refused: `${name} is not a number` }
      return checkRange(value, name, { min, max, formatLimit: String })
    },
    format: (value) => value,
  }
  return defineField(kind, options)
}

/**
 * Defines a duration setting, written in Go syntax and stored in milliseconds. An `Ms` suffix on
 * its key is omitted in YAML.
 */
export function duration(options: DurationOptions): Field<number> {
  const min = parseDuration(options.min ?? '0') ?? 0
  const max = parseDuration(options.max ?? TIMER_DURATION_MAX) ?? 0
  const kind: FieldKind<number> = {
    type: 'duration',
    allowed: `a duration${describeRange(options)}, such as 100ms, 30s or 1m30s`,
    range: describeRange(options),
    empty: 0,
    json: {
      type: 'string',
      pattern: String.raw`^(0|((\d+(\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h|d))+)$`,
    },
    keySuffix: 'Ms',
    parse(text, name) {
      if (/^-[\d.]/.test(text)) return { refused: `${name} cannot be negative` }
      const value = parseDuration(text)
      if (value === undefined) return { refused: `${name} is not a duration` }
      const roundedMs = Math.round(value * NS_PER_MS) / NS_PER_MS
      return checkRange(roundedMs, name, { min, max, formatLimit: formatDuration })
    },
    format: formatDuration,
  }
  return defineField(kind, options)
}

/** Defines a byte size setting, such as 262144, 256KiB or 1MB. */
export function bytes(options: BytesOptions): Field<number> {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = options
  const formatLimit = (value: number) => String(formatByteSize(value))
  const kind: FieldKind<number> = {
    type: 'bytes',
    allowed: `a size in bytes${describeRange(options, formatLimit)}, such as 262144, 256KiB or 1MB`,
    range: describeRange(options, formatLimit),
    empty: 0,
    json: { type: ['integer', 'string'], minimum: min, pattern: '^[0-9_.]+ ?([kKmMgG]?i?[bB])?$' },
    parse(text, name) {
      if (/^-\d/.test(text)) return { refused: `${name} cannot be negative` }
      const value = parseByteSize(text)
      if (value === undefined) return { refused: `${name} is not a size in bytes` }
      return checkRange(value, name, { min, max, formatLimit })
    },
    format: formatByteSize,
  }
  return defineField(kind, options)
}

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...['true', 'yes', 'on', '1', 't'].map((word) => [word, true] as const),
  ...['false', 'no', 'off', '0', 'f'].map((word) => [word, false] as const),
])

/** Parses any accepted spelling of a boolean, such as `True`, `yes` or `0`. */
export function parseBoolean(text: string): boolean | undefined {
  return BOOLEANS.get(text.toLowerCase())
}

/**
 * Defines a boolean setting. On the command line, `--x` enables it, and `--no-x` or `--x=false`
 * disables it.
 */
export function flag(options: FieldOptions<boolean> & { readonly default?: boolean }) {
  const kind: FieldKind<boolean> = {
    type: 'boolean',
    allowed: 'true or false',
    empty: false,
    json: { type: 'boolean' },
    parse(text, name): ParseResult<boolean> {
      const value = parseBoolean(text)
      return value === undefined ? { refused: `${name} is not true or false` } : { value }
    },
    format: (value) => value,
  }
  return defineField(kind, options)
}

/** Defines a boolean that is undefined when not set. The help shows `implied` as its default. */
export function optionalFlag({
  implied,
  ...options
}: FieldOptions<boolean | undefined> & { readonly implied: boolean }): Field<boolean | undefined> {
  const kind: FieldKind<boolean | undefined> = {
    ...flag({ help: options.help }),
    empty: undefined,
    format: (value) => value ?? implied,
  }
  const field = defineField(kind, options)
  return { ...field, isEmpty: () => false }
}

/** Defines a number that is undefined when not set. The help shows `implied` as its default. */
export function optionalNumber({
  implied,
  ...options
}: Omit<NumberOptions, 'default' | 'check'> & { readonly implied: number }): Field<
  number | undefined
> {
  const kind: FieldKind<number | undefined> = {
    ...number(options),
    empty: undefined,
    format: (value) => value ?? implied,
  }
  const field = defineField(kind, options)
  return { ...field, isEmpty: () => false }
}

interface Range {
  readonly min: number
  readonly max: number
  readonly formatLimit: (value: number) => string
}

function checkRange(
  value: number,
  name: string,
  { min, max, formatLimit }: Range,
): ParseResult<number> {
  if (value < 0 && min === 0) return { refused: `${name} cannot be negative` }
  if (value < min) return { refused: `${name} cannot be less than ${formatLimit(min)}` }
  if (value > max) return { refused: `${name} cannot exceed ${formatLimit(max)}` }
  return { value }
}

/**
 * Describes a range for messages: ` from 1 to 10`, ` of at least 1`, and so on. Empty if unbounded.
 */
function describeRange<Limit extends string | number>(
  { min, max }: { readonly min?: Limit; readonly max?: Limit },
  formatLimit: (limit: Limit) => string = String,
): string {
  if (min !== undefined && max !== undefined)
    return ` from ${formatLimit(min)} to ${formatLimit(max)}`
  if (min !== undefined) return ` of at least ${formatLimit(min)}`
  return max === undefined ? '' : ` of at most ${formatLimit(max)}`
}

function rangeKeywords({ min, max }: NumberOptions): JsonSchema {
  return {
    ...(min === undefined ? {} : { minimum: min }),
    ...(max === undefined ? {} : { maximum: max }),
  }
}
