import { renderTable } from './markdown-table.ts'
import { type Block, type Row, splitIntoBlocks } from './setting-blocks.ts'
import { flagName } from '#io/config/schema/names.ts'
import type { Section } from '#io/config/schema/section.ts'

/** A block whose settings are listed in full, so that its twins can link to it. */
interface Original {
  readonly block: Block
  readonly file: string
}

/**
 * Renders the reference pages of settings. A block that several sections or commands share, such as
 * `auth`, is described where it first appears. Its twins link there, and list only what differs.
 */
export class SettingsReference {
  private readonly originals: Original[] = []

  /** Renders the Markdown page `file`, with all settings under `root`. */
  renderPage(root: Section, title: string, file: string): string {
    const parts = [`# ${title}`]
    // Maps the name of each twin on this page to the name of its original.
    const twins = new Map<string, string>()
    for (const block of splitIntoBlocks(root)) {
      const original = this.findOriginal(block)
      if (original === undefined) {
        this.originals.push({ block, file })
        parts.push(...renderOriginal(block))
        continue
      }
      twins.set(formatName(block.path), formatName(original.block.path))
      const isCoveredByParent =
        twins.get(formatName(block.path.slice(0, -1))) ===
          formatName(original.block.path.slice(0, -1)) && isSame(block, original.block)
      if (!isCoveredByParent) parts.push(...renderTwin(block, original, file))
    }
    return `${parts.join('\n\n')}\n`
  }

  /** Finds the original of the same name that has the most of a block's rows, and at least half. */
  private findOriginal(block: Block): Original | undefined {
    const countShared = (original: Original) =>
      block.rows.length - findOwnRows(block, original.block).length
    return this.originals
      .filter(({ block: { path } }) => path.length > 0 && path.at(-1) === block.path.at(-1))
      .filter((it) => 2 * countShared(it) >= Math.max(block.rows.length, it.block.rows.length))
      .toSorted((a, b) => countShared(b) - countShared(a))[0]
  }
}

/** Returns the rows that `original` lacks or describes differently. Flags always differ. */
function findOwnRows(block: Block, original: Block): Row[] {
  const toKey = (row: Row) => JSON.stringify({ ...row, flag: undefined })
  const originalKeys = new Set(original.rows.map(toKey))
  return block.rows.filter((row) => !originalKeys.has(toKey(row)))
}

/** Returns the names of the settings and subsections that only `original` has. */
function findMissingNames(block: Block, original: Block): string[] {
  const listNames = ({ rows, subsections }: Block) => [...rows.map((it) => it.name), ...subsections]
  return listNames(original).filter((name) => !listNames(block).includes(name))
}

function isSame(block: Block, original: Block): boolean {
  return findOwnRows(block, original).length + findMissingNames(block, original).length === 0
}

function renderOriginal(block: Block): string[] {
  const note = block.isList ? ['Each entry of this list has these settings:'] : []
  return [...renderHeading(block), ...note, ...renderRows(block, block.rows)]
}

function renderTwin(block: Block, original: Original, file: string): string[] {
  const name = formatName(original.block.path)
  const target = `${original.file === file ? '' : original.file}#${name.replaceAll('.', '')}`
  const subsections = original.block.subsections.length === 0 ? '' : ' and its subsections'
  const missing = findMissingNames(block, original.block).map(inlineCode).join(', ')
  const exceptions = missing === '' ? '' : `, except ${missing}`
  const hasFlags = block.rows.some(({ flag }) => flag !== undefined)
  const ownRows = findOwnRows(block, original.block)
  const sentences = [
    `The settings are those of [${inlineCode(name)}](${target})${subsections}${exceptions}.`,
    ...(hasFlags ? [`The flags are named ${inlineCode(`--${flagName(block.path)}.*`)}.`] : []),
    ...(ownRows.length === 0 ? [] : ['These settings are added or differ:']),
  ]
  return [...renderHeading(block), sentences.join(' '), ...renderRows(block, ownRows)]
}

function renderHeading({ path, help }: Block): string[] {
  if (path.length === 0) return []
  const heading = `${path.length === 1 ? '##' : '###'} ${inlineCode(formatName(path))}`
  return help === undefined ? [heading] : [heading, help]
}

function renderRows({ path, isList }: Block, rows: readonly Row[]): string[] {
  if (rows.length === 0) return []
  const cells = rows.map(({ name, flag, type, defaultValue, meaning }) => [
    inlineCode(isList ? name : formatName([...path, name])),
    flag === undefined ? '' : inlineCode(`--${flag}`),
    type,
    defaultValue === undefined ? '' : inlineCode(defaultValue),
    meaning,
  ])
  return [renderTable(['YAML', 'Flag', 'Type', 'Default', 'Meaning'], cells).join('\n')]
}

function formatName(path: readonly string[]): string {
  return path.join('.')
}

function inlineCode(text: string): string {
  return `\`${text}\``
}
