import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { NEEDS_PRIMING } from './prime-socket-constructor.ts'

/**
 * Prints whether the Socket constructor's copies of its options share a hidden class, before and
 * after priming. It needs a new process, in which the constructor has no type feedback yet.
 */
const PROBE = `
import { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { primeSocketConstructor } from '#io/net/socket/prime-socket-constructor.ts'
const copies = []
Duplex.call = (socket, options) => (copies.push(options), Reflect.apply(Duplex, socket, [options]))
function sharesHiddenClass() {
  for (let i = 0; i < 100; i++) new Socket({ allowHalfOpen: true, noDelay: true })
  return %HaveSameMap(copies.pop(), copies.pop()) && copies.length > 0
}
const before = sharesHiddenClass()
primeSocketConstructor()
console.log(JSON.stringify({ before, after: sharesHiddenClass() }))`

test('primeSocketConstructor: applies only if this Node has the slow path, and avoids it', async () => {
  const flags = ['--allow-natives-syntax', '--import=tsx', '--input-type=module']
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', PROBE])
  expect(JSON.parse(stdout)).toEqual({ before: !NEEDS_PRIMING, after: true })
})
