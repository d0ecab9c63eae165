import { expect, onTestFinished, test } from 'vitest'
import { startNodeProcess, workersOf } from '../support/piko/cluster.ts'
import { isAlive } from '../support/piko/running-program.ts'

/** A worker that stands still, as one does in an endless loop or a blocked system call. */

test('workers: a frozen worker is replaced, and /metrics keeps responding in the meantime', async () => {
  const node = await startNodeProcess('n1', ['--workers=2'])
  const [frozen, other] = await workersOf(node)
  process.kill(frozen, 'SIGSTOP')
  onTestFinished(() => void (isAlive(frozen) && process.kill(frozen, 'SIGKILL')))
  expect((await fetch(`http://127.0.0.1:${node.admin.port}/metrics`)).status).toBe(200)
  await node.program.line(/"worker died".*"reason":"it was frozen"/)
  await node.program.line(new RegExp(`"worker started".*"pid":(?!(?:${frozen}|${other})\\b)\\d`))
  expect([isAlive(frozen), isAlive(other)]).toEqual([false, true])
})
