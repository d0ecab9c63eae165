import { readFileSync } from 'node:fs'

/** Returns the code blocks in one language under a `## heading` of a manual page; at least one. */
export function guideBlocks(page: string, heading: string, language: string): string[] {
  const section = readFileSync(page, 'utf8').split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? ''
  const blocks = [...section.matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm'))]
  if (blocks.length === 0) throw new Error(`${page} has no ${language} below "${heading}"`)
  return blocks.map(([, text = '']) => text)
}
