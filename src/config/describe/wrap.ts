/** The output width when not writing to a terminal, and the maximum width on one. */
export const COLUMNS = 100

/** Word-wraps `text` after `title`, indenting continuation lines to align with the text. */
export function wrapped(title: string, text: string, columns = COLUMNS): string[] {
  const indent = ' '.repeat(title.length)
  const lines: string[] = []
  let current = title
  for (const word of text.split(' ')) {
    const blank = current === title || current === indent
    if (!blank && current.length + 1 + word.length > columns) {
      lines.push(current)
      current = indent + word
    } else current += blank ? word : ` ${word}`
  }
  return [...lines, current]
}
