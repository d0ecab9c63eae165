import { readFileSync } from 'node:fs'
import { transpileDeclaration } from 'typescript'
import { PIKO_ERRORS } from '#sdk/connect/piko-error.ts'

/** The SDK's entry points, keyed by import specifier. */
const ENTRY_POINTS = {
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
export function renderSdkReference(title: string, entry: keyof typeof ENTRY_POINTS): string {
  const sections = [...listExports(ENTRY_POINTS[entry])].map(({ name, file }) => {
    if (name === 'PIKO_ERRORS') return renderErrorTable()
    const { comment, code } = findDeclaration(name, file)
    return [`## ${name}`, '', comment, '', '```ts', code, '```', ''].join('\n')
  })
  return [`# ${title}`, '', ...sections].join('\n')
}

/** Yields each name that a module re-exports, with the file that declares it. */
function* listExports(entry: URL): Generator<{ name: string; file: URL }> {
  const source = readFileSync(entry, 'utf8')
  for (const [, names = '', path = ''] of source.matchAll(/{([^}]*)} from '([^']+)'/g)) {
    const file = new URL(path, entry)
    for (const name of names.split(',').map((text) => text.trim())) {
      if (name !== '') yield { name, file }
    }
  }
}

function findDeclaration(name: string, file: URL): { comment: string; code: string } {
  const { outputText } = transpileDeclaration(readFileSync(file, 'utf8'), {
    fileName: file.pathname,
  })
  for (const [text, comment = '', declaredName] of outputText.matchAll(DECLARATION)) {
    if (declaredName !== name) continue
    const code = text.slice(text.indexOf('export '))
    return { comment: toMarkdown(comment), code: stripPrivateMembers(code).trimEnd() }
  }
  throw new Error(`${name} is not declared in ${file.pathname}`)
}

/** Converts a doc comment to Markdown. Indented lines are kept and become code blocks. */
function toMarkdown(comment: string): string {
  return comment
    .split('\n')
    .map((line) => line.replace(/^\s*\* ?/, '').trimEnd())
    .join('\n')
    .trim()
}

/**
 * Removes internal members from a declaration: private members, and constructors that only `listen`
 * calls.
 */
function stripPrivateMembers(code: string): string {
  return code
    .replaceAll(
      /^ +\/\*\*(?:(?!\*\/)[^])*\*\/\n(?= +(?:private |constructor\(\{|\[.*\]: \())/gm,
      '',
    )
    .replaceAll(/^ +(?:private |constructor\(.*\);$|\[.*\]: \().*\n/gm, '')
    .replaceAll(/ declare /g, ' ')
    .replaceAll(/^ {4}/gm, '  ')
}

function renderErrorTable(): string {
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
