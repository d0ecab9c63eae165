import { request as httpRequest } from 'node:http'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { RunningProgram } from '../../support/piko/running-program.ts'
import { fetchEndpoint, startNode } from '../../support/piko/sdk.ts'

/** No request may crash or freeze an SDK program, or leave anything behind in it. */

const BODY = Buffer.alloc(2_000_000)

const ROWS = combine({
  method: ['GET', 'HEAD', 'POST'],
  size: [0, 1_000, 200_000, BODY.length],
  read: ['all', 'none', 'half'],
  answer: ['brief', 'timer'],
  client: ['reads', 'leaves-before', 'leaves-during'],
})

/** Responses that never wait for a timer, so that only the SDK can make their writer yield. */
const GENERATED = { read: 'none', answer: 'generated' }
const LEFT_POST = { ...GENERATED, method: 'POST', size: 200_000, client: 'leaves-during' }
const HEAD = { ...GENERATED, method: 'HEAD', size: 0, client: 'reads' }

function combine(columns) {
  return Object.entries(columns).reduce(
    (rows, [name, values]) => rows.flatMap((row) => values.map((v) => ({ ...row, [name]: v }))),
    [{}],
  )
}

/** Sends one row's request. Resolves with the status and the end of the body, or with `left`. */
function exchange(port, program, row) {
  const { method, size, client } = row
  const id = Object.values(row).join('-')
  // The response is endless, unless a client waits for its end. So is a HEAD response, unless the
  // node's FIN can queue behind the request body, which would leave it to the half-close timeout.
  const ticks = (method === 'HEAD' ? size === BODY.length : client === 'reads') ? 3 : Infinity
  const path = `/?${new URLSearchParams({ ...row, id, ticks })}`
  const headers = { 'x-piko-endpoint': ENDPOINT, 'content-length': size, connection: 'keep-alive' }
  const request = httpRequest({ host: '127.0.0.1', port, method, path, headers, agent: false })
  onTestFinished(() => void request.destroy())
  request.end(BODY.subarray(0, size))
  return new Promise((resolve) => {
    const leave = () => {
      request.destroy()
      resolve('left')
    }
    request.on('error', ({ code }) => resolve(code))
    if (client === 'leaves-before') program.line(new RegExp(`^received ${id}$`)).then(leave, leave)
    request.on('response', (response) => {
      response.on('error', () => {})
      if (client !== 'reads') leave()
      else
        resolve(text(response).then((body) => `${response.statusCode} ${body.slice(-3)}`, String))
    })
  })
}

function expectedResult({ client, method }) {
  if (client !== 'reads') return 'left'
  return method === 'HEAD' ? '200 ' : '200 end'
}

/** Checks the rows. Resolves with 'running', or with the program's output if it exits. */
async function checkRows(kind, rows) {
  const { node, url } = await startNode()
  const program = new RunningProgram(['test/support/piko/sdk-program.js', url, ENDPOINT, kind])
  await program.line(/^ready$/)
  await node.log.logged('upstream connected')
  const check = async () => {
    const results = await Promise.all(
      rows.map(async (row) => [row, await exchange(node.addresses.proxy.port, program, row)]),
    )
    expect(results.filter(([row, result]) => result !== expectedResult(row))).toEqual([])
    const getState = async () => (await fetchEndpoint(node, '/state')).json()
    await expect.poll(getState, { interval: 250 }).toEqual({ connections: 0, openBodies: 0 })
    return 'running'
  }
  return Promise.race([check(), program.ended])
}

describe('an SDK program survives, and frees the connections of', { tags: 'slow' }, () => {
  test.each(['serve', 'node:http', 'node:http2'])('every kind of request to %s', async (kind) => {
    expect(await checkRows(kind, ROWS)).toBe('running')
  })

  test.each([
    ['an unread POST whose client has left', LEFT_POST],
    ['a HEAD request', HEAD],
  ])('%s, which it answers with endless generated data', async (_, row) => {
    expect(await checkRows('serve', [row])).toBe('running')
  })
})
