import { readFileSync } from 'node:fs'
import { transpileDeclaration } from 'typescript'
import { PIKO_ERRORS } from '../../src/sdk/connect/piko-error.ts'

/** The SDK's entry points, keyed by import specifier. */
const ENTRIES = {
  piko: new URL('../../src/sdk/index.ts', import.meta.url),
  'piko/admin': new URL('../../src/sdk/admin/index.ts', import.meta.url),
} as const

/** Matches an exported declaration and its doc comment, up to the next declaration. */
const DECLARATION = new RegExp(
  String.raw`(?:/\*\*((?:(?!\*/)[^])*)\*/\n)?` +
    String.raw`export (?:declare )?(?:class|function|interface|type|const) (\w+)[^]*?` +
    String.raw`(?=^(?:/\*\*|export |import |declare )|(?![^]))`,
  'gm',
)

/** Renders a Markdown page with the doc comment and type of every export of an entry point. */
export function sdkReference(title: string, entry: keyof typeof ENTRIES): string {
  const sections = [...exportsOf(ENTRIES[entry])].map(({ name, file }) => {
    if (name === 'PIKO_ERRORS') return errorTable()
    const { comment, code } = declarationOf(name, file)
    return [`## ${name}`, '', comment, '', '```ts', code, '```', ''].join('\n')
  })
  return [`# ${title}`, '', ...sections].join('\n')
}

/** Yields each name that a module re-exports, with the file that declares it. */
function* exportsOf(entry: URL): Generator<{ name: string; file: URL }> {
  const source = readFileSync(entry, 'utf8')
  for (const [, names = '', path = ''] of source.matchAll(/{([^}]*)} from '([^']+)'/g)) {
    const file = new URL(path, entry)
    for (const name of names.split(',').map((text) => text.trim())) {
      if (name !== '') yield { name, file }
    }
  }
}

function declarationOf(name: string, file: URL): { comment: string; code: string } {
  const { outputText } = transpileDeclaration(readFileSync(file, 'utf8'), {
    fileName: file.pathname,
  })
  for (const [text, comment = '', declared] of outputText.matchAll(DECLARATION)) {
    if (declared !== name) continue
    const code = text.slice(text.indexOf('export '))
    return { comment: prose(comment), code: withoutPrivates(code).trimEnd() }
  }
  throw new Error(`${name} is not declared in ${file.pathname}`)
}

/** Converts a doc comment to Markdown. Indented lines are code blocks in both. */
function prose(comment: string): string {
  return comment
    .split('\n')
    .map((line) => line.replace(/^\s*\* ?/, '').trimEnd())
    .join('\n')
    .trim()
}

/** Removes internal members: private ones, and constructors that only `listen` calls. */
function withoutPrivates(code: string): string {
  return code
    .replaceAll(
      /^ +\/\*\*(?:(?!\*\/)[^])*\*\/\n(?= +(?:private |constructor\(\{|\[.*\]: \())/gm,
      '',
    )
    .replaceAll(/^ +(?:private |constructor\(.*\);$|\[.*\]: \().*\n/gm, '')
    .replaceAll(/ declare /g, ' ')
    .replaceAll(/^ {4}/gm, '  ')
}

function errorTable(): string {
  const rows = Object.entries(PIKO_ERRORS).map(
    ([code, { retryable, text }]) => `| \`${code}\` | ${retryable ? 'yes' : 'no'} | ${text} |`,
  )
  return [
    '## PIKO_ERRORS',
    '',
    'Every `code` of a `PikoError`.',
    '',
    '| code | retryable | meaning |',
    '|---|---|---|',
    ...rows,
    '',
  ].join('\n')
}
