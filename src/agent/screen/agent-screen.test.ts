import { expect, onTestFinished, test, vi } from 'vitest'
import { UNKNOWN_CA } from '#io/net/tls/explain-failure.ts'
import { AgentScreen } from './agent-screen.ts'
import { getListenerState } from './listener-state.ts'

const url = 'https://public-ann--3000.piko.example.com'
const STATUS = { url, access: 'public', access_description: 'anyone with the URL' }

function createState(status, { protocol = 'http', connectUrl = 'http://localhost:8001' } = {}) {
  const endpointId = 'public-ann--3000'
  const config = { endpointId, addr: '3000', protocol, hosts: [], password: { isSet: false } }
  const listener = { tunnels: { isConnected: true } }
  return getListenerState({ endpointId, config, listener }, { status, connectUrl })
}

function render(columns, draw) {
  let text = ''
  draw(new AgentScreen({ columns, print: (more) => (text += more) }))
  return text.replaceAll(/\d\d:\d\d:\d\d/g, '12:00:00')
}

test('prints the header once, and then each change', () => {
  const text = render(80, (screen) => {
    for (const certificate of ['pending', 'pending', 'ready'])
      screen.update([createState({ ...STATUS, certificate })], {})
  })
  expect(text).toBe(`Forwarding  ${url} -> http://localhost:3000
Access      anyone with the URL

12:00:00  the certificate is still being issued, so HTTPS requests wait or fail
12:00:00  the certificate is ready
`)
})

test.each([42, 60, 80])('fits %i columns, keeps the URL whole and escapes requests', (columns) => {
  const text = render(columns, (screen) => {
    screen.update([createState({ ...STATUS, certificate: 'pending' })], {})
    const target = `/\u009b2J${'a'.repeat(200)}`
    screen.showRequest({ method: 'GET', target, status: 200, durationMs: 14 })
  })
  expect(text.split('\n').filter(({ length }) => length > columns)).toEqual([])
  expect(text).toContain(url)
  expect(text).toMatch(/200 .*GET +\/\\u009b2Ja+…\n$/)
})

test.each([
  [{}, "curl http://localhost:8000 -H 'x-piko-endpoint: public-ann--3000'"],
  [{ connectUrl: 'http://localhost:9001' }, 'curl http://localhost:<proxy port> '],
  [{ protocol: 'tcp' }, 'piko forward tcp <port> public-ann--3000'],
  [{ protocol: 'tls' }, 'public-ann--3000.<cluster domain>'],
])('an older node gets unknown access and a hint: %j', (options, hint) => {
  const states = [createState(undefined, options)]
  const text = render(40, (screen) => screen.update(states, { listenerCount: 11 }))
  for (const part of [hint, 'Access      unknown', 'and 10 more endpoints'])
    expect(text).toContain(part)
})

test('gives the reason for a deferred certificate', () => {
  const state = createState({ ...STATUS, certificate: 'failed', certificate_reason: 'no quota' })
  expect(render(80, (screen) => screen.update([state], {}))).toContain('12:00:00  no quota\n')
})

const REQUEST = { method: 'GET', target: '/', status: 200, durationMs: 4 }

test('aligns requests, and takes one line for a failure', () => {
  const reason =
    'dial tcp [::1]:3000: connection refused, dial tcp 127.0.0.1:3000: connection refused'
  const text = render(80, (screen) => {
    screen.showRequest(REQUEST)
    screen.showRequest({
      method: 'DELETE',
      target: '/a'.repeat(50),
      status: 502,
      durationMs: 1_250,
      reason,
    })
  })
  expect(text).toBe(`12:00:00  200    4 ms  GET     /
12:00:00  502   1.3 s  DELETE  /a/a/a/a/a/a/a/a/a/a/a…  Piko: connection refused
`)
})

test('colors only the status, and still escapes the request', () => {
  let text = ''
  const screen = new AgentScreen({ printColored: (more) => (text += more) })
  screen.showRequest({ ...REQUEST, status: 500, target: '/\u001b[2J', reason: '\u001b[2J' })
  expect(text).toContain('\u001b[31m500\u001b[39m')
  expect(text.split('\u001b')).toHaveLength(3)
})

test('keeps the URL in view at each terminal size, and never repeats it in a pipe', () => {
  let text = ''
  let size = {}
  const screen = new AgentScreen({ getSize: () => size, print: (more) => (text += more) })
  screen.update([createState(STATUS)], {})
  for (let i = 0; i < 50; i++) screen.showRequest({ ...REQUEST, target: `/${i}` })
  expect(text.split(url)).toHaveLength(2)
  for (const rows of [24, 6]) {
    size = { columns: 80, rows }
    for (let i = 0; i < 50; i++) {
      screen.showRequest({ ...REQUEST, target: `/${rows}/${i}` })
      expect(text.split('\n').slice(-rows).join('\n')).toContain(url)
    }
  }
})

test.each([
  ['localhost:3000 closed the connection', '/  the service closed the connection'],
  [`tls localhost:3000: ${UNKNOWN_CA}`, 'untrusted certificate; add --tls.root-cas'],
])('words the reason "%s" for the terminal', (reason, note) => {
  expect(render(100, (screen) => screen.showRequest({ ...REQUEST, reason }))).toContain(note)
})

test('collapses alternating retries into counts, and still shows other requests at once', () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const text = render(50, (screen) => {
    for (let second = 0; second < 60; second++) {
      screen.update([], {})
      for (const target of second < 40 ? ['/ping', `/${'a'.repeat(50)}?t=${second}`] : [])
        screen.showRequest({ ...REQUEST, status: 502, target })
      if (second === 20 || second === 59) screen.showRequest({ ...REQUEST, target: '/ping' })
      vi.advanceTimersByTime(1_000)
    }
  })
  const retries = ['502 GET     /ping', `502 GET     /${'a'.repeat(36)}…`]
  expect(text.trim().split('\n')).toEqual([
    ...retries,
    ...retries,
    ...retries,
    '200 GET     /ping',
    '502 GET     /ping  (27 more)',
    `502 GET     /${'a'.repeat(25)}…  (27 more)`,
    '502 GET     /ping  (10 more)',
    `502 GET     /${'a'.repeat(25)}…  (10 more)`,
    '200 GET     /ping',
  ])
})

test('prints the count of repeats before the change of state that follows them', () => {
  const text = render(80, (screen) => {
    for (let i = 0; i < 5; i++) screen.showConnection()
    screen.update([createState({ ...STATUS, certificate: 'pending' })], {})
  })
  expect(text).toMatch(/connection opened +\(2 more\)\n.*certificate/)
})
