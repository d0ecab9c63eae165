/** What a reader does with a page of the manual. CONTRIBUTING.md has the conventions. */
export type Step =
  | { readonly kind: 'save'; readonly name: string; readonly text: string }
  | { readonly kind: 'run'; readonly command: string; readonly shown?: string }

const BLOCK = /([^\n]*)\n+```(\w*)\n([^]*?)^```$/gm

export function stepsOf(page: string): Step[] {
  return [...page.matchAll(BLOCK)].flatMap(([, above = '', language, text = '']): Step[] => {
    if (above.startsWith('<!-- not pasted: ')) return []
    const name = /\bas `([\w./-]+)`:$/.exec(above)?.[1]
    if (name !== undefined) return [{ kind: 'save', name, text }]
    if (language === 'sh') return commandsOf(text).map((command) => ({ kind: 'run', command }))
    return language === 'console' ? text.split(/^\$ /m).slice(1).map(withOutput) : []
  })
}

function withOutput(text: string): Step {
  const [command = ''] = commandsOf(text)
  return { kind: 'run', command, shown: text.slice(command.length).trim() }
}

/** A command continues behind a backslash, in single quotes, and in a here-document. */
function commandsOf(text: string): string[] {
  const commands: string[] = []
  let command = ''
  for (const line of text.split('\n')) {
    if (command === '' && /^(#|$)/.test(line)) continue
    command += command === '' ? line : `\n${line}`
    const end = /<<'?(\w+)/.exec(command)?.[1]
    const isQuoted = command.replaceAll(/'[^']*'|"[^"]*"| #.*/g, '').includes("'")
    if (end === undefined ? line.endsWith('\\') || isQuoted : line !== end) continue
    commands.push(command)
    command = ''
  }
  return command === '' ? commands : [...commands, command]
}

/** The shown lines must come in this order. `…` is any text; widths of columns may differ. */
export function outputPattern(shown: string): RegExp {
  const lines = shown.split('\n').map((line) =>
    line
      .trim()
      .replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
      .replaceAll(/ +/g, ' +')
      .replaceAll('…', '.*'),
  )
  return new RegExp(lines.map((line) => `^ *${line} *$`).join('[^]*?'), 'm')
}
