import fc from 'fast-check'
import { expect, test } from 'vitest'
import { KeyRing } from './key-ring.ts'
import { DatagramCipher, ReplayWindow } from './datagram-cipher.ts'

const WINDOW = 1_024

test('ReplayWindow: accepts each counter once, in any order, unless it is older than the window', () => {
  const steps = fc.array(fc.tuple(fc.nat(3), fc.nat(4_000)), { maxLength: 200 })
  fc.assert(
    fc.property(steps, (drawn) => {
      const window = new ReplayWindow()
      const taken = new Set<number>()
      let highest = -1
      for (const [kind, number] of drawn) {
        const counter = kind === 0 ? number : Math.max(0, highest + (number % 40) - 20)
        const isFresh = !taken.has(counter) && counter > highest - WINDOW
        expect(window.isFresh(counter)).toBe(isFresh)
        if (!isFresh) continue
        window.accept(counter)
        taken.add(counter)
        highest = Math.max(highest, counter)
      }
    }),
  )
})

test('ReplayWindow: advancing by a full window size clears all earlier counters', () => {
  const window = new ReplayWindow()
  window.accept(0)
  window.accept(WINDOW)
  expect(window.isFresh(0)).toBe(false)
  expect(window.isFresh(1)).toBe(true)
  window.accept(1_000 * WINDOW)
  expect(window.isFresh(1_000 * WINDOW - 1)).toBe(true)
  expect(window.isFresh(WINDOW)).toBe(false)
})

test('DatagramCipher: evicts the least recently active sender at the sender limit', () => {
  const keys = new KeyRing(['s3cret'])
  const [reader, loud] = [new DatagramCipher(keys), new DatagramCipher(keys)]
  const packet = Buffer.from('news')
  const fromNewSender = () => new DatagramCipher(keys).encrypt(packet)
  const [fromLoud, fromQuiet] = [loud.encrypt(packet), fromNewSender()]
  for (const sealed of [fromLoud, fromQuiet, loud.encrypt(packet)]) {
    expect(reader.decrypt(sealed)).toEqual(packet)
  }
  for (let senders = 2; senders < 4_096; senders++) reader.decrypt(fromNewSender())
  expect(reader.decrypt(fromQuiet)).toBeUndefined()
  reader.decrypt(fromNewSender())
  expect(reader.decrypt(fromLoud)).toBeUndefined()
  expect(reader.decrypt(fromQuiet)).toEqual(packet)
})

test('DatagramCipher: each node, including the sender, accepts an encrypted packet exactly once', () => {
  const keys = new KeyRing(['s3cret'])
  const [sender, first, second] = [1, 2, 3].map(() => new DatagramCipher(keys)) as [
    DatagramCipher,
    DatagramCipher,
    DatagramCipher,
  ]
  const packet = Buffer.from('news')
  const sealed = sender.encrypt(packet)
  expect(first.decrypt(sealed)).toEqual(packet)
  expect(second.decrypt(sealed)).toEqual(packet)
  expect(first.decrypt(sealed)).toBeUndefined()
  expect(sender.decrypt(sealed)).toEqual(packet)
  expect(sender.decrypt(sealed)).toBeUndefined()
  expect([first.replayCount, second.replayCount, sender.replayCount]).toEqual([1, 0, 1])
})

test('DatagramCipher: a forged datagram does not cause the genuine datagram to be rejected as a replay', () => {
  const keys = new KeyRing(['s3cret'])
  const sender = new DatagramCipher(keys)
  const reader = new DatagramCipher(keys)
  const sealed = sender.encrypt(Buffer.from('news'))
  const forged = Buffer.from(sealed)
  forged[forged.length - 1] = (forged.at(-1) as number) ^ 1
  expect(reader.decrypt(forged)).toBeUndefined()
  expect(reader.replayCount).toBe(0)
  expect(reader.decrypt(sealed)).toEqual(Buffer.from('news'))
})
