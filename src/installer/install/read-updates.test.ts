import { generateKeyPairSync } from 'node:crypto'
import { chmodSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { VERSION } from '#std/version.ts'
import { readUpdates } from './read-updates.ts'
import { getAgentServiceNames } from './service-names.ts'
import { formatSteps } from './systemd.ts'
import { planUpdateTimer } from './update-plan.ts'
import { rotateKeys } from './update-settings.ts'

const [A, B, C] = [0, 1, 2].map(() =>
  generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' }),
)
const names = getAgentServiceNames('app')

/** Each file is its content or its metadata. */
const machineOf = (files) => ({
  stat: (path) => files[path],
  read: (path) => files[path],
  realPath: (path) => path,
})
const installed = (settings) => ({
  '/usr/local/lib/piko/piko-agent@app.b/updates.json': JSON.stringify(settings),
})

function read(key: string, files = {}, flags = []) {
  const service = {
    names,
    argv: ['agent', 'http', 'a', '1', ...flags],
    variables: [],
    cwd: '/',
    notes: [],
  }
  return readUpdates(service, { argv: [`--update-key=${key}`], env: {} }, machineOf(files))
}

describe.skipIf(process.platform === 'win32')('update settings of an installation', () => {
  test('a retired key stays retired through reinstalls, until a release pins it', () => {
    const rotated = rotateKeys(read(A).updates, B)
    expect(read(A + B, installed(rotated))).toMatchObject({
      updates: { keys: B, version: VERSION },
      notes: [expect.stringContaining('retired')],
    })
    expect(read(A, installed(read(C, installed(rotated)).updates)).updates.keys).toBe(C)
    expect(read(A, installed(rotateKeys(rotated, A))).notes).toEqual([])
    expect(read('none', installed(rotated))).toBeUndefined()
  })

  const DEBIAN = { '/usr/local': { uid: 0, gid: 50, mode: 0o2775 }, '/etc/group': 'staff:x:50:' }
  test.each([
    { '/etc/group': 'staff:x:50:ann' },
    { '/etc/group': '' },
    { '/etc/passwd': 'ann:x:1000:50:' },
    { '/usr/local/lib': { uid: 1_000, gid: 0, mode: 0o755 } },
  ])('an empty staff group may own /usr/local, but %j is refused', (files) => {
    expect(read(A, DEBIAN)).toBeDefined()
    expect(() => read(A, { ...DEBIAN, ...files })).toThrow('chmod go-w')
  })

  test('a connection file that the agent can write is not copied', () => {
    const path = join(mkdtempSync(join(tmpdir(), 'piko-updates-')), 'ca.pem')
    writeFileSync(path, '')
    chmodSync(path, 0o666)
    expect(() => read(A, {}, [`--connect.tls.root-cas=${path}`])).toThrow('could replace')
  })

  test('the timer has a short delay, and runs no commands from /usr/local', () => {
    const text = formatSteps(planUpdateTimer(names, read(A).updates, machineOf({})))
    expect(text).toContain('RandomizedDelaySec=600s')
    expect(text).toContain('Environment=PATH=/usr/sbin:')
    expect(text).not.toMatch(/local\/s?bin/)
  })
})
