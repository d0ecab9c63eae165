/** Renders the lines of a Markdown table. */
export function renderTable(
  headings: readonly string[],
  rows: readonly (readonly string[])[],
): string[] {
  const renderRow = (cells: readonly string[]) => `| ${cells.map(escapeTableCell).join(' | ')} |`
  return [renderRow(headings), `|${'---|'.repeat(headings.length)}`, ...rows.map(renderRow)]
}

/**
 * Escapes text for a Markdown table cell. Outside inline code, `<name>` would otherwise be hidden
 * as an HTML tag, and wildcards could be rendered as emphasis.
 */
function escapeTableCell(text: string): string {
  return text
    .replaceAll(/`[^`]*`|[<*]/g, (match) => (match.startsWith('`') ? match : `\\${match}`))
    .replaceAll('|', String.raw`\|`)
}
