import { expect, test } from 'vitest'
import { CoalescedWrites, SerialQueue } from './serial-queue.ts'

// oxlint-disable-next-line no-restricted-globals -- all promises that can settle have by then
const nextTurn = async () => new Promise((resolve) => void setImmediate(resolve))

/** Tasks whose completion the test controls. */
function tasks() {
  const begun = new Map<string, { resolve(value: string): void; reject(error: Error): void }>()
  const task = (name: string) => async () =>
    new Promise<string>((resolve, reject) => void begun.set(name, { resolve, reject }))
  return { begun, task }
}

test('SerialQueue: a task starts after the previous task settles, even if that task failed', async () => {
  const { begun, task } = tasks()
  const queue = new SerialQueue()
  const [first, second] = [queue.run(task('first')), queue.run(task('second'))]
  let isSettled = false
  const settled = queue.settled().then(() => (isSettled = true))
  expect(begun.size).toBe(0)
  await nextTurn()
  expect([...begun.keys()]).toEqual(['first'])

  begun.get('first')?.reject(new Error('full disk'))
  await expect(first).rejects.toThrow('full disk')
  await nextTurn()
  expect(isSettled).toBe(false)
  begun.get('second')?.resolve('done')
  expect(await second).toBe('done')
  expect(await settled).toBe(true)
})

test('CoalescedWrites: calls made during a write are coalesced into the next write, even if the current write fails', async () => {
  const { begun, task } = tasks()
  const writes = new CoalescedWrites<string>()
  const first = writes.run(task('first'))
  await nextTurn()
  const later = [writes.run(task('second')), writes.run(task('third'))]
  await nextTurn()
  expect([...begun.keys()]).toEqual(['first'])

  begun.get('first')?.reject(new Error('full disk'))
  await expect(first).rejects.toThrow('full disk')
  await nextTurn()
  begun.get('second')?.resolve('saved')
  expect(await Promise.all(later)).toEqual(['saved', 'saved'])
  await writes.settled()
  expect([...begun.keys()]).toEqual(['first', 'second'])
})
