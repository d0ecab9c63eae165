import { expect, test } from 'vitest'
import { removeSignature } from '../../scripts/release/mach-o-signature.ts'

const words = (...values: number[]) => Buffer.from(Uint32Array.from(values).buffer)

/** An executable whose __LINKEDIT begins at 256 and holds names of symbols, and a signature. */
function executable(nameBytes: number, signatureBytes: number): Buffer {
  const signatureAt = 256 + Math.ceil(nameBytes / 16) * 16
  const length = signatureBytes === 0 ? 256 + nameBytes : signatureAt + signatureBytes
  const name = Buffer.from('__LINKEDIT'.padEnd(16, '\0'))
  const commands = [
    Buffer.concat([words(0x19, 72), name, words(0, 0, 0, 0, 256, 0, length - 256, 0, 1, 1, 0, 0)]),
    ...(signatureBytes === 0 ? [] : [words(0x1d, 16, signatureAt, signatureBytes)]),
    words(0x2, 24, 256, 0, 256, nameBytes),
  ]
  const all = Buffer.concat(commands)
  const file = Buffer.alloc(length).fill('n', 256, 256 + nameBytes)
  file.set([...words(0xfe_ed_fa_cf, 0, 0, 2, commands.length, all.length, 0, 0), ...all])
  return file
}

test.each([
  [32, 100],
  [24, 100],
  [24, 0],
])(
  'removeSignature: keeps a %i-byte string table and strips a %i-byte signature',
  (names, signed) => {
    expect(removeSignature(executable(names, signed))).toEqual(executable(names, 0))
  },
)

test.each([
  [Buffer.from('\u007FELF'), 'not a 64-bit Mach-O file'],
  [Buffer.concat([executable(32, 100), words(0)]), 'the signature is not at the end of __LINKEDIT'],
])('removeSignature: rejects a file that it would corrupt (%#)', (file, reason) => {
  expect(() => removeSignature(file)).toThrow(reason)
})
