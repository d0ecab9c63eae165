import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Build } from './build.ts'
import { publicSurface } from './public-surface.ts'
import { compareVersions, releaseFile, releases } from './releases.ts'

// Records what a commit, by default HEAD, adds to the public surface of earlier releases:
//
//     node --import tsx/esm test/releases/record.ts <commit>
//
// Plain `tsx` also hooks `require`, so the build's modules would load twice. `instanceof` then
// fails for its errors, and the recorded exit codes are wrong.
const named = `${process.argv[2] ?? 'HEAD'}^{commit}`
const commit = execFileSync('git', ['rev-parse', '--verify', named], { encoding: 'utf8' }).trim()
const build = await Build.of(commit)
try {
  const manifest = readFileSync(join(build.folder, 'package.json'), 'utf8')
  const { version } = JSON.parse(manifest) as { version: string }
  const head = `# Written by test/releases/record.ts from ${commit}`
  const earlier = releases().filter((release) => compareVersions(release.version, version) < 0)
  const known = new Set(earlier.flatMap(({ addedFacts }) => addedFacts))
  const added = (await publicSurface(build)).filter((fact) => !known.has(fact))
  writeFileSync(releaseFile(version), [head, ...added, ''].join('\n'))
} finally {
  build.remove()
}
