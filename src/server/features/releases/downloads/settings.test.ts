import { expect, test } from 'vitest'
import { VERSION } from '#std/version.ts'
import { parseChecksums } from './settings.ts'

test('a checksum file may have a byte order mark and trailing whitespace', () => {
  const line = `${'0'.repeat(64)}  piko_${VERSION}_linux_x64.tar.gz`
  expect(parseChecksums(`\ufeff${line} \r\n`)).toHaveLength(1)
})
