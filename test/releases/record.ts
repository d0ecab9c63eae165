import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Build } from './build.ts'
import { publicSurface } from './public-surface.ts'
import { releaseFile } from './releases.ts'

// Writes the file of a release: `npx tsx test/releases/record.ts <commit>`, by default of HEAD.
const named = `${process.argv[2] ?? 'HEAD'}^{commit}`
const commit = execFileSync('git', ['rev-parse', '--verify', named], { encoding: 'utf8' }).trim()
const build = await Build.of(commit)
try {
  const manifest = readFileSync(join(build.folder, 'package.json'), 'utf8')
  const { version } = JSON.parse(manifest) as { version: string }
  const head = `# Written by test/releases/record.ts from ${commit}`
  writeFileSync(releaseFile(version), [head, ...(await publicSurface(build)), ''].join('\n'))
} finally {
  build.remove()
}
