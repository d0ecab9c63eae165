import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { addShellFunction } from './image-run.ts'

test.skipIf(process.platform === 'win32')(
  'the shell function names the PIKO_ variables, and gives a script no terminal',
  () => {
    const { steps } = addShellFunction({ secrets: [], steps: [] }, { dir: 'piko', image: '' })
    const [definition] = /piko\(\).*/.exec(steps[0])
    const script = `docker() { printf '%s|' "$@"; }; ${definition}; piko tenant delete 'a b'`
    const env = { PATH: process.env.PATH, PIKO_TOKEN: 'a secret', OTHER: '1' }
    const line = execFileSync('sh', ['-euc', script], { env, encoding: 'utf8' })
    expect(line).toMatch(/^run\|--rm\|--read-only\|.*\|--env\|PIKO_TOKEN\|.*\|delete\|a b\|$/)
    expect(line).not.toMatch(/secret|OTHER/)
  },
)
