import { readFileSync } from 'node:fs'
import { subset } from 'semver'
import { expect, test } from 'vitest'

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'))

test('every dependency supports all Node versions that package.json admits', () => {
  const admitted = readJson('package.json').engines.node
  // npm skips an optional package whose range does not match.
  const conflicts = Object.entries(readJson('package-lock.json').packages)
    .filter(([, { optional, engines }]) => !optional && !subset(admitted, engines?.node ?? '*'))
    .map(([path, { engines }]) => `${path}: ${engines.node}`)
  expect(conflicts).toEqual([])
})
