/** The output width when not writing to a terminal, and the maximum width on one. */
export const COLUMNS = 100

/** Word-wraps `text` after `title`, indenting continuation lines to align with the text. */
export function wrapText(title: string, text: string, columns = COLUMNS): string[] {
  const indent = ' '.repeat(title.length)
  const lines: string[] = []
  let currentLine = title
  for (const word of text.split(' ')) {
    const isLineStart = currentLine === title || currentLine === indent
    if (!isLineStart && currentLine.length + 1 + word.length > columns) {
      lines.push(currentLine)
      currentLine = indent + word
    } else currentLine += isLineStart ? word : ` ${word}`
  }
  return [...lines, currentLine]
}
