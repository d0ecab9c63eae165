import { Composer, type CST, Parser, type YAMLError } from 'yaml'
import type { Range } from '../diagnostics/source-file.ts'
import { findUnusualSpaces } from './pasted-text.ts'
import { type YamlNode, type YamlDiagnostic, YamlTree } from './yaml-tree.ts'

/**
 * Maximum YAML nesting depth, far above that of any real configuration. The YAML library is
 * recursive, so deeper nesting could overflow the stack.
 */
const DEPTH_MAX = 50

export interface ParsedYaml {
  /** The root node. Undefined if the text is too malformed to read any settings. */
  readonly root: YamlNode | undefined
  readonly problems: readonly YamlDiagnostic[]
}

/**
 * Converts CR-only line endings to LF. They are valid (YAML 1.2 §5.4), but the parser does not
 * support them.
 */
export function normalizeLineEndings(text: string): string {
  // If the file has LF line endings, a lone CR is part of a value.
  return text.trimEnd().includes('\n') ? text : text.replace(/\r(?!\n)/g, '\n')
}

/** Parses text that must contain exactly one non-empty YAML document. */
export function parseYaml(text: string): ParsedYaml {
  const tokens = [...new Parser().parse(text)]
  const levels = groupByDepth(tokens)
  const tooDeepToken = levels[DEPTH_MAX]?.[0]
  if (tooDeepToken !== undefined) {
    const range = { start: tooDeepToken.offset, end: tooDeepToken.offset + 1 }
    return failedParse({ text: `nested more than ${DEPTH_MAX} levels deep`, range })
  }
  const commonError =
    findCodeFence(text) ??
    findUnusualSpace(text, levels.flat()) ??
    findUnquotedAddress(text, levels.flat())
  if (commonError !== undefined) return failedParse(commonError)
  const options = { prettyErrors: false, logLevel: 'silent', uniqueKeys: false } as const
  const [document, secondDocument] = new Composer(options).compose(tokens, false, text.length)
  const [error] = document?.errors ?? []
  if (error !== undefined) return failedParse(syntaxProblem(error, text, levels.flat()))
  if (document === undefined) return failedParse(EMPTY)
  if (secondDocument !== undefined) {
    const start = secondDocument.range[0]
    const range = { start, end: start + 1 }
    return failedParse({ text: 'the file contains more than one YAML document', range })
  }
  const { root, problems, complete } = new YamlTree(document)
  if (!complete) return { root: undefined, problems }
  return root.kind === 'null' ? failedParse(EMPTY) : { root, problems }
}

const EMPTY: YamlDiagnostic = { text: 'the file is empty' }

function failedParse(problem: YamlDiagnostic): ParsedYaml {
  return { root: undefined, problems: [problem] }
}

/** Plain-language replacements for the YAML parser's error messages. */
const SYNTAX_MESSAGES: readonly (readonly [pattern: RegExp, text: string])[] = [
  [/^Tabs are not allowed/, 'a tab is used as indentation, but YAML only allows spaces'],
  [/^Missing closing ['"]quote/, 'the closing quote is missing'],
  [/^Implicit keys need to be on a single line/, 'a colon is missing after the key'],
  [/^Implicit map keys need to be followed/, 'a colon and a space are missing after the key'],
  [/^Nested mappings are not allowed/, 'a value that contains ": " must be written in quotes'],
  [/^Plain value cannot start/, 'a value that starts with this character must be quoted'],
  [/^All mapping items must start/, 'this key is indented differently from its siblings'],
  [/^All sequence items must start/, 'this item is indented differently from its siblings'],
  [/^A block sequence may not be/, 'this item is indented differently from its siblings'],
  [/^Flow (map|sequence) in block collection must/, 'the closing } or ] is missing'],
  [/^Alias cannot be an empty/, 'YAML reads * as an alias; write it in quotes: "*"'],
  [/^Unexpected scalar at node end/, 'unexpected text after a quoted value'],
  [/^Expected flow (map|sequence) to end/, 'the closing } or ] is missing'],
]

function syntaxProblem(
  { message, pos: [start, end] }: YAMLError,
  text: string,
  tokens: readonly CST.Token[],
): YamlDiagnostic {
  const isInFlowCollection =
    message.startsWith('Missing , or :') && text.slice(start - 1, start + 1) === '${'
  const friendlyMessage = isInFlowCollection
    ? 'a ${VARIABLE} inside [ ] or { } must be written in quotes'
    : SYNTAX_MESSAGES.find(([pattern]) => pattern.test(message))?.[1]
  const openingRange =
    friendlyMessage?.startsWith('the closing') === true ? findUnclosedDelimiter(tokens) : undefined
  const range = openingRange ?? { start, end }
  return {
    text: friendlyMessage ?? `not valid YAML: ${message}`,
    range,
    quotesSource: friendlyMessage === undefined,
  }
}

/**
 * Finds the first unusual Unicode space used in place of a plain one, outside quoted and block
 * scalars.
 */
function findUnusualSpace(text: string, tokens: readonly CST.Token[]): YamlDiagnostic | undefined {
  const isLiteral = new Uint8Array(text.length)
  for (const token of tokens) {
    if (token.type === 'block-scalar') {
      const start = text.indexOf('\n', token.offset) + 1
      isLiteral.fill(1, start, start + token.source.length)
    } else if (token.type === 'single-quoted-scalar' || token.type === 'double-quoted-scalar') {
      isLiteral.fill(1, token.offset, token.offset + token.source.length)
    }
  }
  for (const { offset, name } of findUnusualSpaces(text)) {
    if (isLiteral[offset] === 1) continue
    const range = { start: offset, end: offset + 1 }
    return { text: `found ${name}; replace it with a plain space`, range }
  }
  return undefined
}

function findCodeFence(text: string): YamlDiagnostic | undefined {
  const start = /^\s*(?=```)/.exec(text)?.[0].length
  if (start === undefined) return undefined
  return {
    text: 'the file contains Markdown code fences (```); delete those lines',
    range: { start, end: start + 3 },
  }
}

/**
 * Finds an unquoted IPv6 address such as `[::1]:3000`, which YAML parses as a list followed by
 * extra text.
 */
function findUnquotedAddress(
  text: string,
  tokens: readonly CST.Token[],
): YamlDiagnostic | undefined {
  const addressPattern = /\[[\da-f.]*:[\da-f.]*:[\da-f:.]*(?:%\w+)?\]:\d+/iy
  for (const { type, offset } of tokens) {
    addressPattern.lastIndex = offset
    const matchedAddress = type === 'flow-collection' ? addressPattern.exec(text)?.[0] : undefined
    if (matchedAddress === undefined) continue
    const range = { start: offset, end: offset + matchedAddress.length }
    const message = `YAML reads [ as a list; write the address in quotes: "${matchedAddress}"`
    return { text: message, range, quotesSource: true, isAboutValue: true }
  }
  return undefined
}

/**
 * Finds the unclosed quote or bracket. The YAML parser's own error only points at the end of the
 * file.
 */
function findUnclosedDelimiter(tokens: readonly CST.Token[]): Range | undefined {
  const unclosedTokens = tokens.filter(
    (token) =>
      (token.type === 'flow-collection' && token.end.length === 0) ||
      ((token.type === 'double-quoted-scalar' || token.type === 'single-quoted-scalar') &&
        !/^(["'])[\s\S]*\1$/.test(token.source)),
  )
  const offset = Math.max(...unclosedTokens.map((token) => token.offset))
  return Number.isFinite(offset) ? { start: offset, end: offset + 1 } : undefined
}

/** Groups the tokens by nesting level, outermost first, stopping one level past the limit. */
function groupByDepth(tokens: readonly CST.Token[]): CST.Token[][] {
  const levels: CST.Token[][] = []
  let level = [...tokens]
  while (level.length > 0 && levels.length <= DEPTH_MAX) {
    levels.push(level)
    level = level.flatMap(getChildTokens)
  }
  return levels
}

function getChildTokens(token: CST.Token): CST.Token[] {
  if (token.type === 'document') return token.value === undefined ? [] : [token.value]
  if (!('items' in token)) return []
  return token.items
    .flatMap((item) => [item.key, item.value])
    .filter((child) => child !== null && child !== undefined)
}
