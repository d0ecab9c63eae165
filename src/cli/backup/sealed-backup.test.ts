import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { openBackup, sealBackup } from '#test/support/admin/backup-file.ts'

const PASSPHRASE = 'a passphrase with \u00E9'
const RECORDS = [{ kind: 'tenant', value: { key: 'the-secret\n\u00FC' } }, { kind: 'block' }]
const FILE = await sealBackup(RECORDS, PASSPHRASE)

async function codeOf(file: Buffer, passphrase = PASSPHRASE): Promise<unknown> {
  try {
    return await openBackup(file, passphrase)
  } catch (error) {
    return (error as { code: string }).code
  }
}

function flipped(file: Buffer, at: number): Buffer {
  const copy = Buffer.from(file)
  copy.writeUInt8(copy.readUInt8(at) ^ 1, at)
  return copy
}

test(
  'encryptBackup: only the correct passphrase decrypts a backup, and each output differs',
  { tags: 'slow' },
  async () => {
    expect(await openBackup(FILE, PASSPHRASE.normalize('NFD'))).toEqual(RECORDS)
    expect(await codeOf(FILE, 'another passphrase')).toBe('passphrase')
    expect(FILE.includes('the-secret')).toBe(false)
    expect((await sealBackup(RECORDS, PASSPHRASE)).equals(FILE)).toBe(false)
  },
)

test('encryptBackup: an empty backup can be encrypted', { tags: 'slow' }, async () => {
  expect(await openBackup(await sealBackup([], PASSPHRASE), PASSPHRASE)).toEqual([])
})

test('decryptBackup: can still read a backup in format version 1', async () => {
  const lines = [
    'cGlrbyBiYWNrdXAgMQpil5f8csbwfV3I7fVv2g+d/zna9OfLGjgqkW35Awmq3Ld0vngbOm8PtG/v',
    'ok2SHvwdoTDcYXW7AzAVPzpzZYsKnfDyqYnMiXNSXnT/f21+4FrdlYrGW5RRzEyZpik=',
  ]
  expect(await openBackup(Buffer.from(lines.join(''), 'base64'), PASSPHRASE)).toEqual([
    { kind: 'block' },
  ])
})

test('decryptBackup: any modified byte or truncation is detected', async () => {
  for (let at = 0; at < FILE.length; at++) {
    const codes = at < 'piko backup 1\n'.length ? ['foreign', 'format'] : ['damaged']
    expect(codes).toContain(await codeOf(flipped(FILE, at)))
    expect(codes).toContain(await codeOf(FILE.subarray(0, at)))
  }
})

test(
  'decryptBackup: rejects a tampered backup even if its checksum matches',
  { tags: 'slow' },
  async () => {
    const changed = flipped(FILE, 50).subarray(0, -32)
    const checksum = createHash('sha256').update(changed).digest()
    expect(await codeOf(Buffer.concat([changed, checksum]))).toBe('passphrase')
  },
)

test('decryptBackup: the error for a backup in a newer format names the format version', async () => {
  await expect(openBackup(Buffer.from('piko backup 2\n'), PASSPHRASE)).rejects.toThrow(
    'unsupported backup format 2',
  )
})
