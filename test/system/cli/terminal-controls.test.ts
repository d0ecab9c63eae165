import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { formatHostPort } from '#std/host-port.ts'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** Text from the network reaches no terminal as it is, in any format. */

const HOSTILE = 'a\u009b2Jb\u202ec\u007fd\u001b[2Je\rf\u2028g'
const CONTROL = /[^\P{Cc}\t\n]|[\u2028-\u202e]/u

const piko = async (...words: string[]) => runPiko(words)

test('every output format and the logs escape terminal control characters without losing the value', async () => {
  const node = await startNodeProcess('n1')
  const url = `--server.url=http://${formatHostPort(node.admin)}`
  const outputs = [
    await piko('endpoint', 'block', 'orders', '--reason', HOSTILE, url),
    await piko('token', 'revoke', '--sub', HOSTILE, url),
    await piko('endpoint', 'unblock', HOSTILE, url),
    await piko(HOSTILE),
  ]
  for (const format of ['table', 'json', 'yaml']) {
    const blocks = await piko('endpoint', 'list', '--blocked', '--output', format, url)
    outputs.push(blocks, await piko('events', '--output', format, url))
    expect(blocks.stdout).toContain('2Je')
    if (format !== 'table') expect(parse(blocks.stdout)).toMatchObject([{ reason: HOSTILE }])
  }
  const agent = Buffer.from('a\u009b2Jb\u202ec').toString('latin1')
  await send(node.proxy, { headers: { 'x-piko-endpoint': agent, 'user-agent': agent } })
  outputs.push(await node.program.stop('SIGTERM'))
  expect(outputs.at(-1)?.stderr).toContain('\\u009b')
  for (const { stdout, stderr } of outputs) expect(stdout + stderr).not.toMatch(CONTROL)
})
