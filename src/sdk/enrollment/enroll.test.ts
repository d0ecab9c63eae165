import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { enroll } from './enroll.ts'

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), 'piko-enroll-'))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

test('enroll: writes the key with owner-only permissions before any request, and reuses it', () => {
  const stateDir = join(folder(), 'new')
  const path = join(stateDir, 'agent.key')
  enroll({ stateDir, name: 'pump-1', joinKey: 'key' })
  const pem = readFileSync(path, 'utf8')
  expect([statSync(stateDir).mode & 0o777, statSync(path).mode & 0o777]).toEqual([0o700, 0o600])
  enroll({ stateDir, name: 'pump-1', joinKey: 'key' })
  expect([readdirSync(stateDir), readFileSync(path, 'utf8')]).toEqual([['agent.key'], pem])
})

test('enroll: rejects invalid options and never overwrites a corrupt key', () => {
  const stateDir = folder()
  const given = { stateDir, name: 'pump-1', joinKey: 'key' }
  expect(() => enroll({ ...given, joinKey: '' })).toThrow('enroll with a join key first')
  expect(() => enroll({ ...given, name: 'pump--1' })).toThrow('single hyphens')
  expect(() => enroll({ ...given, stateDir: undefined })).toThrow('stateDir')
  expect(readdirSync(stateDir)).toEqual([])
  writeFileSync(join(stateDir, 'agent.key'), 'damaged')
  expect(() => enroll(given)).toThrow('cannot be read as a private key')
  expect(readFileSync(join(stateDir, 'agent.key'), 'utf8')).toBe('damaged')
})
