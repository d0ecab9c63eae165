import { colorize } from '#std/terminal-text.ts'

/** Colors the output of `formatDiagnostics`: messages in bold, suggestions in green. */
export function colorizeDiagnostics(text: string): string {
  return text
    .split('\n')
    .map((line) => {
      if (/^ +\| +\^+$/.test(line)) return line.replace(/\^+/, (carets) => colorize('red', carets))
      if (line.startsWith('  did you mean')) return colorize('green', line)
      return /^\S/.test(line) ? colorize('bold', line) : line
    })
    .join('\n')
}

/** Colors help text: headings in bold, flags in cyan. */
export function colorizeHelp(text: string): string {
  return text
    .split('\n')
    .map((line) => {
      if (/^[A-Z][\w ]*:/.test(line)) {
        return line.replace(/^[^:]*:/, (heading) => colorize('bold', heading))
      }
      return line.replace(/^ {2}(-\S+, )*--\S+/, (flag) => colorize('cyan', flag))
    })
    .join('\n')
}
